// SPDX-License-Identifier: Apache-2.0

// Package cookiefile reads, creates and validates the cookie of a node, in the places and the format that Erlang uses.
package cookiefile
