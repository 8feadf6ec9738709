// SPDX-License-Identifier: Apache-2.0

// Package usercode reports whether the encoding of a type calls methods that a user has written. Those may take any
// time, and so must not run where other messages wait for them.
package usercode
