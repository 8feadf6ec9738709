// SPDX-License-Identifier: Apache-2.0

// Package lease decides, by a majority of voters and without writing anything while all is well, which lives of nodes hold a lease, and which
// may be declared over. It is pure: no goroutine, no clock, no network, no disk. Whoever runs a [Core] tells it the time and what came, and
// carries out its [Work].
//
// A life is a node's number and its incarnation. What is promised:
//
//	When a life is declared Down, its own clock is past the end of its lease, and it never gets another one.
//
// # Holding
//
// A node sends a heartbeat to all voters five times per TTL. A voter that takes it supports the life until the time of receipt + TTL, on its own
// clock and in memory only, and acknowledges. The node holds its lease until the time at which it sent the newest heartbeat that a majority has
// acknowledged + TTL*(1-2*Drift): never counted from when the acknowledgement came. Neither a leader nor a log is needed for that.
//
// A node whose heartbeats arrive, but which gets no acknowledgements in time, would keep its names without being able
// to use them. So after two TTLs without a lease it sends probes instead, which voters answer without giving support.
// It resumes the heartbeats when a majority answers in time.
//
// # Burying
//
//	asking    the leader's own support has ended: it asks the voters whether theirs has. Nothing is changed by that
//	claiming  a majority said yes: it asks for grants of round r. A voter whose support has ended writes down that it grants r, and from
//	          then on refuses the heartbeats of that life
//	proposing a majority has granted r: Down goes into the log
//	otherwise, if the majority does not come together: Cancel(r) goes into the log. Voters that hear of it void their grants of r, and support again
//
// Rounds are numbered by the cancelled ones. Down of round r is refused by the log when r is cancelled, so grants of different rounds never
// count together. A grant is durable, for its voter may be started again between the grant and the Down. A support is not: a
// voter that has just started grants nothing for TTL*(1+2*Drift), for it may have given supports before.
//
// A life that a voter has just heard of in the log has sent it no heartbeat yet, and neither has any life to a node that has
// just become a voter: they count as supported for a TTL.
//
// A voter that was stopped for a while has missed heartbeats that wait in its socket: it says no until it has run for a third of a TTL.
//
// # Changing the voters
//
// The voters are a row of the log, with its version in each heartbeat. From one list to the next the row first holds both: then a majority of each is needed, to
// hold and to declare down. The old list goes when a majority of it has written down that it takes no more heartbeats of an older version, or is gone for ever, and one
// TTL*(1+2*Drift) has passed: whoever knows of the old list only has lost its lease by then.
//
// # Longer leases
//
// A voter may support for longer than the TTL, and says so in its acknowledgements. So each node has a setting of its own, and a lease lasts as long as a
// majority allows. The voter writes the length down first, so that it waits long enough after a restart with a shorter one. In a change of the voters it
// answers only when a TTL covers the rest of its supports.
//
// # Clocks
//
// Clocks may differ by any amount, and may go wrong by Drift (1 %) in rate. They must go on while the machine sleeps.
package lease
