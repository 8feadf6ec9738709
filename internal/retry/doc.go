// SPDX-License-Identifier: Apache-2.0

// Package retry decides what follows an attempt that did not succeed, for jobs, posts, reminders, consumers and
// workflow steps. [Policy.Next] is pure: the caller stores the History, and supplies the time.
//
// All work counts crashes in the same way. Before a node starts work that it has inherited, or that has crashes, it
// notes the attempt in the work's row. Any result removes the note. A node that finds the note of another reports
// [Crash]. Work in a healthy cluster is not noted, so its first crash is not counted.
package retry
