// SPDX-License-Identifier: Apache-2.0

// Package txwork is the seam between packages db and place for the posts and jobs that a transaction starts.
package txwork
