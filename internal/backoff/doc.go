// SPDX-License-Identifier: Apache-2.0

// Package backoff computes the delays between attempts, and waits for them.
package backoff
