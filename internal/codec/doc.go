// SPDX-License-Identifier: Apache-2.0

// Package codec encodes the values that packages place and db store for users. A value reads back equal, or its type is
// refused with the path of the field. docs/internals/formats.md specifies the format, and ADR 032 gives the reasons.
//
// The parts, from the bottom up:
//
//   - cbor.go reads and writes CBOR items.
//   - plan.go compiles a Go type; encode.go and decode.go run the result. opaque.go, time.go and dynamic.go handle
//     marshalers, times and interfaces, and protobuf.go generated messages.
//   - kept.go holds the fields that a build does not know, and carry.go follows them through a change of the value.
//   - legacy.go reads and writes the Erlang terms of earlier releases.
//   - message.go reads stored replies, posts, jobs and reminders, and columns.go compares messages across builds.
//   - rows.go encodes the values of a table in package db, and rows_term.go handles those that are Erlang terms.
//   - table.go is the content of a place.Map.
//   - json_write.go and json_read.go convert a state to editable JSON and back; the other json_*.go files serve them.
//   - [Tracker] combines these for one state: load, capture the changes of a turn, roll back.
//   - [Schema] describes a type, and [Type.Check] compares it with those of earlier builds.
package codec
