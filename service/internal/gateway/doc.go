// SPDX-License-Identifier: Apache-2.0

// Package gateway is one process on each node, through which Erlang and Elixir use the service.
// docs/internals/protocol.md describes its messages, and ADR 040 the reasons.
//
//	request.go          turns a term into something to run
//	result.go           turns the outcome into a term
//	rpc.go              runs the functions of package rpc
//	clients.go          knows the clients by their heartbeats
//	drain.go            lets requests finish before the node stops
//	perform.go          runs the attempts of jobs on the clients
//	missing_workers.go  reports the modules that no client runs
package gateway
