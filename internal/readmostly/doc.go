// SPDX-License-Identifier: Apache-2.0

// Package readmostly has a map for registries, which are filled when a program starts and read for each message.
//
// A read costs what that of a plain map does, once writes have ceased. Unlike sync.Map it puts no key into an
// interface. Filling it takes linear time and memory, also with reads in between.
package readmostly
