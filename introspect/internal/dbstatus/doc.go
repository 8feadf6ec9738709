// SPDX-License-Identifier: Apache-2.0

// Package dbstatus asks a node for the status and the tables of its database, without importing package db and the
// storage engines that it links. Its types repeat those of package db, whose form on the wire is frozen. Package
// introspect/storage and the tests of package observer check that they agree.
package dbstatus
