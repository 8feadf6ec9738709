// SPDX-License-Identifier: Apache-2.0

// Package effects records what an HTTP request has sent, so that its response can say whether it may have taken effect,
// and whether it is safe to repeat.
//
// Package service puts a [Record] into the context of the request. The runtime, place and db add to it. It does not
// travel with messages.
package effects
