// SPDX-License-Identifier: Apache-2.0

// Package exposed describes what a declaration of package place or workflow offers to a caller that lacks its Go types.
// The gateway of package service runs these operations for Erlang and Elixir.
package exposed
