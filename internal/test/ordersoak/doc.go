// SPDX-License-Identifier: Apache-2.0

// Package ordersoak runs examples/17-orders as three processes, kills them in turn, and audits each order against the
// ledger of a mock bank:
//
//	go test ./examples/17-orders/orders -v -run OrderSoak -timeout 20m -orders.for 10m
//	go test -C contrib/postgres . -v -run OrderSoak -timeout 20m -orders.for 10m
package ordersoak
