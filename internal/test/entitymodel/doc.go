// SPDX-License-Identifier: Apache-2.0

// Package entitymodel checks entities against a model, on five nodes with random faults, in virtual time.
//
//	go test ./internal/test/entitymodel -seed 7 -seeds 1 -v
//	go test ./internal/test/entitymodel -seeds 200 -bugs -timeout 3h
//
// Every turn that changes a state adds a job that describes the turn. Jobs commit with their turn, so the jobs, without
// duplicate ids, are the committed history. The check replays that history in a plain model, and compares it with
// the clients' replies, Peek, Keys, Count, an index, watchers, a log with its consumer and followers, and the owners of
// unique values.
//
// The seed fixes the operations and the faults, but not Go's scheduler, so a failure may take several runs to repeat.
package entitymodel
