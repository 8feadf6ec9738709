// SPDX-License-Identifier: Apache-2.0

// Package planted has bugs to inject into the Raft host, transactions and leases, to show that their tests find them.
//
//	p := planted.Build(t)
//	p.Run(t, "ForgetVote", "TestHostBug")
package planted
