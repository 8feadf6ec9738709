// SPDX-License-Identifier: Apache-2.0

// Package friend lets the packages of this module call functions of each other that are not public API.
//
// The owner declares them as exported methods of an unexported type, and embeds a [Grant] in one of its public types,
// under an unexported name:
//
//	type internals struct{}
//	type grant = friend.Grant[internals]
//	type DB struct{ grant; ... }
//
//	func (internals) Leads(d *DB, group uint64) bool
//
// A caller imports the owner, and the compiler checks the call like any other:
//
//	friend.Of[db.DB]().Leads(d, group)
package friend
