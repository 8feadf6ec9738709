// SPDX-License-Identifier: Apache-2.0

// Package dberr declares the errors of package db that tools must recognize without linking the database. Package db
// documents them.
package dberr

import "errors"

// The errors.
var (
	ErrNoQuorum = errors.New("no majority of replicas can be reached")
	ErrDead     = errors.New("the store is dead after a failed write")
	ErrClosed   = errors.New("the database is closed")
)
