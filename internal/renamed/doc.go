// SPDX-License-Identifier: Apache-2.0

// Package renamed decides whether two builds have given one field of a message different names.
//
// A message has no schema, so its data must show that. One with only unknown fields, or only missing ones, comes from
// the other side of a rollout and is accepted. One with both is refused if they look like one field that was renamed,
// retyped or moved, because the reader would take that field for zero. Package codec applies the rule to stored
// messages, and package etf to those from other Go nodes.
package renamed
