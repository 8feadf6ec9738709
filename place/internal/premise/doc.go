// SPDX-License-Identifier: Apache-2.0

// Package premise keeps a rerun of some work on the path of the run before it.
//
// A read, a refusal or any other outcome without an effect may differ in the next run. That is right for work that
// polls. But if the work has gone on to send something, the outcome is a premise of that effect: a card that was
// declined must stay declined once a wallet has been charged instead, and a balance that was read must not show the
// debit that followed. So what the next run gets depends on what has followed the outcome, and never on an error:
//
//	after the outcome, a run has   the next run
//	had no effect                  asks again
//	had an effect elsewhere        gets a new reply, but the call must again change nothing, and a refusal stays
//	changed the same receiver      gets the same outcome
//
// A run may crash at any time, so it stores a [Row] for each such outcome before its next send, the follower. If that
// has no effect either, its own row leads on to the send after it. A run that has followed this chain to its end, and
// has met no effect, deletes the rows.
package premise
