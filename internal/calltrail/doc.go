// SPDX-License-Identifier: Apache-2.0

// Package calltrail keeps stored work from repeating a call whose receipt may have expired.
//
// Receipts expire, but a dead letter can be retried at any time. So the work stores a trail: the calls that it has
// made, and until when each is remembered. A repeat before that time gets the receipt, and renews it. A later one is
// refused.
//
// Before the first call of an attempt, the trail is stored as open: any call may have been made. An attempt that fails
// replaces that with the calls that it did make. One that is cut off leaves it open.
//
// The trail also counts the rounds of a job: see rounds.go.
package calltrail
