// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

const lockedReason = "returned with its thread locked"

func TestLockedHandlersCallOthers(t *testing.T) {
	for _, workers := range []int{1, 4} {
		n := quietNode(t, banyan.WithWorkers(workers))
		_, store := spawnLab(t, n)
		var callers sync.WaitGroup
		for range 10 {
			_, device := spawnLab(t, n)
			callers.Go(func() {
				for i := range 50 {
					lookUp := ask{func(*banyan.Self) (int, error) {
						<-time.After(time.Duration(i%3) * time.Millisecond)
						return i, nil
					}}
					got, err := banyan.Call(outside(n), device, ask{func(self *banyan.Self) (int, error) {
						runtime.LockOSThread()
						defer runtime.UnlockOSThread()
						return banyan.Call(self, store, lookUp)
					}}, banyan.Timeout(time.Minute))
					if got != i || err != nil {
						t.Errorf("call %d has returned %d, %v", i, got, err)
						return
					}
				}
			})
		}
		callers.Wait()
	}
}

func TestExitSignalInterruptsLockedHandler(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		_, slow := spawnLab(t, n)
		l, device := spawnLab(t, n)
		called, release := make(chan struct{}), make(chan struct{})
		defer close(release)
		later(t, n, device, func(self *banyan.Self) error {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			_, err := banyan.Call(self, slow, ask{func(*banyan.Self) (int, error) {
				close(called)
				<-release
				return 0, nil
			}}, banyan.Timeout(time.Hour))
			return err
		})
		<-called
		if err := banyan.SendExit(outside(n), device.PID(), banyan.ErrShutdown); err != nil {
			t.Fatal(err)
		}
		errorIs(t, next(t, l.ended), banyan.ErrShutdown)
	})
}

// However a handler ends with its thread locked, only its process exits.
func TestThreadThatStaysLockedStopsItsProcess(t *testing.T) {
	for reason, end := range map[string]func(){
		lockedReason: func() {},
		"boom":       func() { panic("boom") },
		"Goexit":     runtime.Goexit,
	} {
		n := quietNode(t, banyan.WithWorkers(2))
		_, healthy := spawnLab(t, n)
		for i := range 20 {
			l, ref := spawnLab(t, n)
			handle := func(*banyan.Self) error {
				runtime.LockOSThread()
				runtime.LockOSThread()
				end()
				return nil
			}
			if i%2 == 0 {
				later(t, n, ref, handle)
			} else { // the caller may run the handler itself
				_, _ = banyan.Call(outside(n), ref, ask{func(self *banyan.Self) (int, error) { return 0, handle(self) }})
			}
			if err := next(t, l.ended); !contains(err, reason) {
				t.Fatalf("the reason is %v, want %q", err, reason)
			}
			in(t, n, healthy, func(*banyan.Self) {})
		}
	}
}

type locksAtExit struct{}

func (*locksAtExit) Terminate(*banyan.Self, error) { runtime.LockOSThread() }

func TestConstructorAndTerminateMayLockTheirThread(t *testing.T) {
	n := quietNode(t, banyan.WithWorkers(1))
	_, err := banyan.Spawn(n, func(context.Context, *banyan.Self) (*lab, error) {
		runtime.LockOSThread()
		return newLab(), nil
	})
	if !contains(err, lockedReason) {
		t.Errorf("Spawn has returned %v", err)
	}
	ref, err := banyan.SpawnState(n, &locksAtExit{})
	if err != nil {
		t.Fatal(err)
	}
	if err := banyan.SendExit(outside(n), ref.PID(), banyan.ErrShutdown); err != nil {
		t.Fatal(err)
	}
	gone(t, n, ref.PID())
	_, healthy := spawnLab(t, n)
	in(t, n, healthy, func(*banyan.Self) {})
}
