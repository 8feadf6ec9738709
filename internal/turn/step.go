// SPDX-License-Identifier: Apache-2.0

package turn

// StepFunc observes a step of a placed process: a point at which a test may crash the node. what describes the step,
// such as "before commit", and name is the process. Calling halt kills the node's placed processes and drops the output
// that they hold. halt may cause further steps before it returns.
//
// A StepFunc runs on any goroutine, concurrently with others. place.Start reads it as a node-local value.
type StepFunc func(what, name string, halt func())
