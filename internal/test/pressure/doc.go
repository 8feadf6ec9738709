// SPDX-License-Identifier: Apache-2.0

// Package pressure overloads three real nodes, and checks that they slow down without falling apart. Each node has a
// CPU quota, as in Kubernetes. The tests need root and Linux, and a machine that has a core to spare for the clients.
//
//	go test ./internal/test/pressure -v -timeout 30m -run . -burst 1m
package pressure
