// SPDX-License-Identifier: Apache-2.0

// Package addlog keeps a job or a step that waits from multiplying its effects.
//
// Work that waits runs again without limit, and each attempt starts from the beginning. So an attempt that ends in
// waiting stores a log of the posts, jobs, runs and signals that it has added, and later attempts skip those.
//
// An attempt may also have an effect that the next one cannot skip. It then counts as a failure, so that the retry
// policy limits how often the effect is repeated.
package addlog
