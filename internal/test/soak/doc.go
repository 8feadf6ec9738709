// SPDX-License-Identifier: Apache-2.0

// Package soak runs a [Workload] on real processes, injects faults under load, and audits the result:
//
//	go run ./internal/test/soak/run                                     the ticket shop, for ten minutes
//	go run ./internal/test/soak/run -workload orders -store postgres    see -help for the choices
//	go run ./internal/test/soak/run -for 0 -faults kill,pause,drain     each of these once, without root
//
// It needs Linux. Network faults also need root, ip and nft: the command then moves into a new network namespace, so
// its firewall rules affect nothing else. faults.go has the table of faults. A failed run keeps its logs and data.
//
// A scenario with a script of its own, such as an upgrade or a restore, uses [Start] and [Client] directly.
package soak
