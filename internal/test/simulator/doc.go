// SPDX-License-Identifier: Apache-2.0

// Package simulator runs generated programs on a simulated cluster, with faults and an operator, and checks the
// promises of the manual. docs/internals/simulator.md explains how to use and extend it.
//
//	go test ./internal/test/simulator -run Search -for 10m -timeout 0
//
// A [Scenario] is data. These files take it from a seed to a verdict:
//
//	generate*.go                       derive the programs, options, faults and commands from a seed
//	build.go, state.go, process.go     declare the service, whose handlers only interpret ops
//	turn.go, outside.go, flow.go       interpret an op as a turn, a job, a step, a consumer or a workflow
//	effect.go, client.go               cause the effects that an op lists
//	world.go, node.go, disk.go         run the machines
//	faults.go, operator.go             disturb them
//	settle.go, snapshot.go             apply the remedies, and read the final state
//	history.go, analysis.go, check*.go are the oracles
//	isolate.go, replay.go              run a scenario in a child process, and on a deterministic runtime
//	shrink.go                          reduce a failure to a few steps
package simulator
