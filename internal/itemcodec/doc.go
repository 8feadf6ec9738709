// SPDX-License-Identifier: Apache-2.0

// Package itemcodec encodes single values in the format of job arguments. It lets a state hold values whose types it
// does not know, as a run of a workflow does with the results of its steps.
package itemcodec
