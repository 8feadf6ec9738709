// SPDX-License-Identifier: Apache-2.0

// Command auctions implements examples/14-auctions without Banyan, for a line-by-line comparison. Any number of
// instances can share one PostgreSQL database.
//
//	go run ./auctions -db postgres://user@127.0.0.1/auctions -http 127.0.0.1:8080
package main
