// SPDX-License-Identifier: Apache-2.0

// Package ordersoak runs a workflow with calls, a child and branches on three processes. It cancels orders, and kills,
// pauses, partitions and drains the processes in turn. It then audits each order against the wallets and the ledger of
// a mock bank. It needs Linux, root, ip and nft:
//
//	go test ./internal/test/ordersoak -v -run OrderSoak -timeout 20m -orders.for 10m
//	go test -C contrib/postgres . -v -run OrderSoak -timeout 20m -orders.for 10m
package ordersoak
