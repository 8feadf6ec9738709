// SPDX-License-Identifier: Apache-2.0

package simnet_test

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/simnet"
)

// TestReadsEndAnywhere: one write is many reads, and the bytes are the same.
func TestReadsEndAnywhere(t *testing.T) {
	bubble(t, func(t *testing.T, n *simnet.Network) {
		a, b := pair(t, n)
		whole, buf := 0, make([]byte, 1<<20)
		for i := range 100 {
			frame := make([]byte, 2+i*1000)
			for j := range frame {
				frame[j] = byte(i + j)
			}
			write(t, a, string(frame))
			k, err := b.Read(buf)
			if err != nil {
				t.Fatal(err)
			}
			if k == len(frame) {
				whole++
			}
			if _, err := io.ReadFull(b, buf[k:len(frame)]); err != nil || string(buf[:len(frame)]) != string(frame) {
				t.Fatalf("frame %d came changed: %v", i, err)
			}
		}
		if whole == 0 || whole > 60 {
			t.Errorf("%d of 100 frames came in one read", whole)
		}
	})
}

// TestOneWayCutStallsTheOther: without acknowledgements a sender stops when its window is full, and goes on after
// healing.
func TestOneWayCutStallsTheOther(t *testing.T) {
	bubble(t, func(t *testing.T, n *simnet.Network) {
		a, b := pair(t, n)
		n.Drop("a", "b")
		got := make(chan int)
		go func() {
			all, buf := 0, make([]byte, 64<<10)
			for {
				k, err := a.Read(buf)
				all += k
				if err != nil {
					got <- all
					return
				}
			}
		}()
		b.SetWriteDeadline(time.Now().Add(time.Hour))
		sent, err := b.Write(make([]byte, 4*simnet.DefaultBuffer))
		if !errors.Is(err, os.ErrDeadlineExceeded) || sent != simnet.DefaultBuffer {
			t.Fatalf("an hour without an acknowledgement: sent %d, %v; want a window, %d", sent, err, simnet.DefaultBuffer)
		}
		n.Heal("a", "b")
		b.SetWriteDeadline(time.Time{})
		write(t, b, string(make([]byte, 2*simnet.DefaultBuffer)))
		if err := b.Close(); err != nil {
			t.Fatal(err)
		}
		if all := <-got; all != 3*simnet.DefaultBuffer {
			t.Fatalf("%d bytes came", all)
		}
	})
}

// TestWindowBoundsThroughput: a connection carries a window each round trip, however wide the line is.
func TestWindowBoundsThroughput(t *testing.T) {
	bubble(t, func(t *testing.T, n *simnet.Network) {
		n.SetBuffer(10_000)
		a, b := pair(t, n)
		start := time.Now()
		go func() { _, _ = a.Write(make([]byte, 1_000_000)) }()
		if _, err := io.CopyN(io.Discard, b, 1_000_000); err != nil {
			t.Fatal(err)
		}
		if d := time.Since(start); d < 1900*time.Millisecond || d > 2500*time.Millisecond {
			t.Errorf("100 windows took %v with a round trip of 20ms", d)
		}
	})
}

// TestOthersCutsDoNotDelayDialling: what happens between x and y is nothing to a and b.
func TestOthersCutsDoNotDelayDialling(t *testing.T) {
	bubble(t, func(t *testing.T, n *simnet.Network) {
		stop := make(chan struct{})
		defer close(stop)
		go func() {
			for {
				n.Partition("x", "y")
				n.Heal("x", "y")
				select {
				case <-time.After(3 * time.Millisecond):
				case <-stop:
					return
				}
			}
		}()
		start := time.Now()
		pair(t, n)
		took(t, start, 20*time.Millisecond)
	})
}

// TestForgottenConnectionIsSilent: neither end is told, healing does not help, and new connections work.
func TestForgottenConnectionIsSilent(t *testing.T) {
	bubble(t, func(t *testing.T, n *simnet.Network) {
		a, b := pair(t, n)
		n.Forget("a", "b")
		write(t, a, "vanishes")
		n.Partition("a", "b")
		n.Heal("a", "b")
		b.SetReadDeadline(time.Now().Add(time.Hour))
		if _, err := b.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
		a, b = pair(t, n)
		write(t, a, "arrives")
		read(t, b, "arrives")
	})
}

// TestPowerOffIsSilence: no reset comes, until the machine is on again and hears of a connection that it does not know.
func TestPowerOffIsSilence(t *testing.T) {
	bubble(t, func(t *testing.T, n *simnet.Network) {
		a, b := pair(t, n)
		n.Host("b").PowerOff()
		if _, err := b.Write([]byte("x")); err == nil {
			t.Fatal("the dead write")
		}
		write(t, a, "vanishes")
		a.SetReadDeadline(time.Now().Add(time.Hour))
		if _, err := a.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
		n.Host("b").Revive()
		a.SetReadDeadline(time.Time{})
		if _, err := a.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Fatal(err)
		}
	})
}
