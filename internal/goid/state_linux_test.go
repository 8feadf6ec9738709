// SPDX-License-Identifier: Apache-2.0

//go:build (amd64 || arm64) && !banyan_portable

package goid

import (
	"sync"
	"syscall"
	"testing"
)

func TestStateOfSystemCall(t *testing.T) {
	var pipe [2]int
	if err := syscall.Pipe(pipe[:]); err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(pipe[0])
	var wg sync.WaitGroup
	await(t, start(&wg, func() { _, _ = syscall.Read(pipe[0], make([]byte, 1)) }), OnThread)
	syscall.Close(pipe[1])
	wg.Wait()
}
