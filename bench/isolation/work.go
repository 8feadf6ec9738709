// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
)

type workKind uint8

const (
	returns workKind = iota
	computes
	loops
	sleeps
	locks    // sleeps while it holds a lock that all share
	writes   // computes, and writes to a socket that all share and nobody reads
	syscalls // sleeps in a system call
	chains   // calls a process that calls another, which computes
	kinds
)

// work is what a handler does.
type work struct {
	Kind workKind
	Time time.Duration
}

func (w work) String() string {
	name := [kinds]string{"return", "compute", "loop", "sleep", "lock", "socket", "syscall", "chain"}[w.Kind]
	if w.Kind == loops {
		return name
	}
	return fmt.Sprint(name, " ", w.Time)
}

// epoch is the origin of the times that handlers return.
var epoch = time.Now()

// world is what the handlers of a run share.
type world struct {
	stopped        atomic.Bool
	lock           sync.Mutex
	client, server net.Conn
}

func newWorld() *world {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	defer listener.Close()
	w := &world{}
	w.client, err = net.Dial("tcp", listener.Addr().String())
	check(err)
	w.server, err = listener.Accept()
	check(err)
	return w
}

// stop makes all handlers return soon.
func (w *world) stop() {
	w.stopped.Store(true)
	w.server.Close()
	w.client.Close()
}

var tooMuchToBuffer = make([]byte, 64<<20)

// handle does the work, and returns when it began. self is nil in a goroutine.
func (w *world) handle(self *banyan.Self, messageType int, todo work, next process) time.Duration {
	began := time.Since(epoch)
	switch todo.Kind {
	case computes:
		w.compute(todo.Time)
	case loops:
		w.compute(time.Hour)
	case sleeps:
		time.Sleep(todo.Time)
	case locks:
		w.lock.Lock()
		defer w.lock.Unlock()
		if !w.stopped.Load() {
			time.Sleep(todo.Time)
		}
	case writes:
		w.compute(todo.Time)
		_, _ = w.server.Write(tooMuchToBuffer) // it fails when the run stops
	case syscalls:
		left := syscall.NsecToTimespec(int64(todo.Time))
		for syscall.Nanosleep(&left, &left) == syscall.EINTR {
			continue
		}
	case chains:
		if next == nil {
			w.compute(todo.Time)
		} else {
			next(self, messageType, todo)
		}
	}
	return began
}

var stepTime time.Duration // of one iteration of compute

func calibrate() {
	const steps = 10_000
	began := time.Now()
	for range steps {
		step()
	}
	stepTime = time.Since(began) / steps
}

// compute uses about that much CPU time.
func (w *world) compute(d time.Duration) {
	for i := d / stepTime; i > 0 && !w.stopped.Load(); i-- {
		step()
	}
}

// sink keeps the compiler from removing the work of step.
var sink atomic.Uint64

func step() {
	var x uint64
	for range 10_000 {
		x = x*6364136223846793005 + 1
	}
	sink.Store(x)
}
