// SPDX-License-Identifier: Apache-2.0

// Package shop contains only tests. They generate docs/wire.md, which shows how Go values appear in Erlang and Elixir.
// Each row of that page is a value that is encoded, printed, parsed and sent back by Erlang and Elixir, and decoded
// again. The package is named shop because its name appears in the page's type names.
//
//	go test ./dist/internal/shop -update // regenerate docs/wire.md
//
// # Concurrency
//
// The package has no API.
package shop
