// SPDX-License-Identifier: Apache-2.0

// Package model runs random programs and checks them against the documented behavior of processes, tables and names.
//
// A seed generates a program: several nodes, processes that call, cast, link, monitor, exit and time out, and tables,
// groups and names. Methods of the program's own types panic at random, and with the build tag pausepoints, goroutines
// pause at marked points in the runtime (package pausepoint). Programs run in virtual time. The model is a ledger of
// operations and their outcomes. Once the program is idle, the ledger must balance and everything must still work.
//
//	go test -tags pausepoints ./internal/test/model                  run for a few seconds
//	go test -tags pausepoints ./internal/test/model -seeds 5000      run 5000 programs
//	go test -tags pausepoints ./internal/test/model -for 1h          run for an hour, with new seeds
//	go test -tags pausepoints ./internal/test/model -seed 1234 -v    repeat one until it fails, up to -tries times
//
// Programs run in a separate OS process. A crash or hang of that process is reported as a failure, and the run
// continues with the next program. The seed does not control Go's scheduler, so a failure that depends on a rare
// interleaving may take several attempts to reproduce.
package model
