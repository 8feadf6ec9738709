// SPDX-License-Identifier: Apache-2.0

// Package addlog records what the attempts of a job or a step have sent. Receipts keep a retry from repeating that, so
// the log has two other uses:
//
//   - It shows a retry that has not started from the top, whose new messages may have been taken for repeats.
//   - 116a1a9d leaves no receipts, and skips what the log lists instead. So each build skips what the other has added.
package addlog
