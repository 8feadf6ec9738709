// SPDX-License-Identifier: Apache-2.0

//go:build unix

package socket

import (
	"net"
	"testing"
	"time"
)

// TestPollTimeAloneSaysHowToLook: a reader whose user has set PollTime never asks Spinner.
func TestPollTimeAloneSaysHowToLook(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	out, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	in, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	for _, c := range []struct {
		time  time.Duration
		Armed bool
	}{{time.Microsecond, true}, {0, alone || !canYield}} {
		n := &Spinner{Armed: true}
		p := NewPoller(in.(*net.TCPConn), c.time, n)
		p.buf = make([]byte, 1)
		if err := p.raw.Control(func(fd uintptr) {
			if p.step(fd) {
				t.Error("it has read where nothing was written")
			}
		}); err != nil {
			t.Fatal(err)
		}
		if n.Armed != c.Armed {
			t.Errorf("PollTime %v: Spinner still Armed: %v, want %v", c.time, n.Armed, c.Armed)
		}
	}
}
