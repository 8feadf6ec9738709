// SPDX-License-Identifier: Apache-2.0

// Package storage gives package introspect, and the packages built on it, access to the database (package db) and to
// placed processes (package place):
//
//	observer.New(node, observer.Options{Storage: storage.New(node)})
//
// It is safe for concurrent use. It queries on demand and caches nothing.
package storage
