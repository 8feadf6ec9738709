// SPDX-License-Identifier: Apache-2.0

package socket

import (
	"net"
	"os/exec"
	"runtime"
	"sync/atomic"
	"testing"
	"time"
)

// A message wakes an idle program, and its handler computes. Go must still preempt it.
func TestComputationAfterAReadIsPreempted(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	out, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	in, err := listener.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	file, err := out.File()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	// The sender is another process, because a system call or timer of this one would wake the runtime's monitor.
	sender := exec.Command("sh", "-c", "for pause in 0.2 0.01 0.01 0.1; do sleep $pause; printf x; done")
	sender.Stdout = file
	if err := sender.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sender.Wait() }()
	poller := NewPoller(in, 0, &Spinner{})
	for range 4 {
		if _, err := poller.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		var ran atomic.Bool
		go ran.Store(true)
		for began := time.Now(); !ran.Load(); {
			if time.Since(began) > 30*time.Second { // the monitor sleeps for up to a minute
				t.Fatal("no other goroutine has run")
			}
		}
	}
}
