// SPDX-License-Identifier: Apache-2.0

// Package samples has the bytes of everything that package db stores or sends, in stored.txt. They are what databases
// in use have on their disks: a line may be added, and none may be changed. docs/internals/formats.md says what is in
// them.
//
//	go test ./db/... -run TestStoredForm -args -samples    # adds what is missing
package samples
