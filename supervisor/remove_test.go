// SPDX-License-Identifier: Apache-2.0

package supervisor_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/supervisor"
)

func TestChildThatWaitsForARestartCanBeRemoved(t *testing.T) {
	backoff := []supervisor.ChildOption{supervisor.Backoff(time.Second, time.Minute)}
	for _, strategy := range []supervisor.Strategy{supervisor.Dynamic, supervisor.OneForOne} {
		for cause, opts := range map[error][]supervisor.ChildOption{errCrash: backoff, banyan.ErrNameTaken: nil} {
			for _, by := range []string{"first pid", "listed pid", "id"} {
				inWorld(t, func(w *world) {
					sup := w.start(supervisor.New("s", strategy))
					pid, err := supervisor.StartChild(w.ctx, sup, w.worker("a", opts...))
					if err != nil {
						w.t.Fatal(err)
					}
					w.setFail("a", cause, 0)
					w.end(sup, "a", errCrash)
					<-time.After(2 * time.Second)
					listed := w.which(sup)[0]
					if !listed.Restarting || listed.Running() || listed.LastPID != pid {
						w.t.Errorf("%+v", listed)
					}
					switch by {
					case "first pid":
						err = supervisor.TerminatePID(w.ctx, sup, pid)
					case "listed pid":
						err = supervisor.TerminatePID(w.ctx, sup, listed.LastPID)
					default:
						err = supervisor.TerminateChild(w.ctx, sup, listed.ID)
					}
					if err != nil {
						w.t.Errorf("%v, %v, by %s: %v", strategy, cause, by, err)
					}
					w.sorted()
					<-time.After(time.Hour)
					w.expect("")
					if err := supervisor.TerminatePID(w.ctx, sup, pid); !errors.Is(err, supervisor.ErrNotFound) {
						w.t.Errorf("the second removal returned %v", err)
					}
				})
			}
		}
	}
}

func TestTerminatePIDFollowsRestartsWithBackoff(t *testing.T) {
	for _, strategy := range []supervisor.Strategy{supervisor.Dynamic, supervisor.OneForAll} {
		for restartsAgo, want := range map[int]error{1: nil, 8: nil, 9: supervisor.ErrNotFound, 20: nil} {
			inWorld(t, func(w *world) {
				backoff := supervisor.Backoff(time.Second, time.Second)
				sup := w.start(supervisor.New("s", strategy, plenty, w.worker("a", backoff), w.worker("b")))
				crashing := map[supervisor.Strategy]string{supervisor.Dynamic: "a", supervisor.OneForAll: "b"}[strategy]
				var pids []banyan.PID
				for range 20 {
					pids = append(pids, w.pid(sup, "a"))
					w.end(sup, crashing, errCrash)
					<-time.After(2 * time.Second)
				}
				current := w.pid(sup, "a")
				err := supervisor.TerminatePID(w.ctx, sup, pids[20-restartsAgo])
				if !errors.Is(err, want) || w.alive(current) != (want != nil) {
					w.t.Errorf("%v, %d restarts ago: %v, alive: %v", strategy, restartsAgo, err, w.alive(current))
				}
			})
		}
	}
}

func TestStalePIDDoesNotStopTheSuccessor(t *testing.T) {
	inWorld(t, func(w *world) {
		sup := w.start(supervisor.New("s", supervisor.Dynamic, plenty, w.worker("a")))
		stale := w.pid(sup, "a")
		w.end(sup, "a", errCrash)
		if err := supervisor.TerminatePID(w.ctx, sup, stale); !errors.Is(err, supervisor.ErrNotFound) || !w.alive(w.pid(sup, "a")) {
			w.t.Error(err, w.children(sup))
		}
	})
}

func TestAmbiguousIDRemovesNoChild(t *testing.T) {
	inWorld(t, func(w *world) {
		child := w.worker("a", supervisor.Backoff(time.Second, time.Minute))
		sup := w.start(supervisor.New("s", supervisor.Dynamic, child, child))
		if err := supervisor.TerminateChild(w.ctx, sup, "a"); !errors.Is(err, supervisor.ErrNotFound) || w.children(sup) != "a* a*" {
			w.t.Error(err, w.children(sup))
		}
	})
}

func TestRemovalWaitsForASlowChild(t *testing.T) {
	type removal func(ctx context.Context, sup supervisor.Ref, pid banyan.PID, opts ...banyan.CallOption) error
	removals := map[string]removal{
		"TerminateChild": func(ctx context.Context, sup supervisor.Ref, _ banyan.PID, opts ...banyan.CallOption) error {
			return supervisor.TerminateChild(ctx, sup, "slow", opts...)
		},
		"TerminatePID": func(ctx context.Context, sup supervisor.Ref, pid banyan.PID, opts ...banyan.CallOption) error {
			return supervisor.TerminatePID(ctx, sup, pid, opts...)
		},
		"Stop": func(ctx context.Context, sup supervisor.Ref, _ banyan.PID, opts ...banyan.CallOption) error {
			return supervisor.Stop(ctx, sup, nil, opts...)
		},
	}
	for name, remove := range removals {
		for _, how := range []string{"local", "remote", "Timeout", "Within", "deadline"} {
			if name == "Stop" && how == "remote" {
				continue
			}
			synctest.Test(t, func(t *testing.T) {
				c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
				hold := make(chan struct{})
				start := func(context.Context, *banyan.Self) (lingering, error) { return lingering{hold}, nil }
				caller := c.Node("a@sim")
				sup, err := supervisor.New("s", supervisor.OneForOne).Start(caller)
				if err != nil {
					t.Fatal(err)
				}
				ctx := caller.Context(context.Background())
				pid, err := supervisor.StartChild(ctx, sup, supervisor.Worker("slow", start, supervisor.Shutdown(time.Minute)))
				if err != nil {
					t.Fatal(err)
				}
				var opts []banyan.CallOption
				want := banyan.ErrTimeout
				switch how {
				case "local":
					want = nil
				case "remote":
					want, ctx = nil, c.Node("b@sim").Context(context.Background())
					sup, _ = banyan.RefOf[*supervisor.Server](c.Node("b@sim"), sup.PID())
				case "Timeout":
					opts = append(opts, banyan.Timeout(10*time.Second))
				case "Within":
					ctx = banyan.Within(ctx, 10*time.Second)
				case "deadline":
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(ctx, 10*time.Second)
					defer cancel()
				}
				time.AfterFunc(30*time.Second, func() { close(hold) })
				if err := remove(ctx, sup, pid, opts...); !errors.Is(err, want) {
					t.Errorf("%s, %s: got %v, want %v", name, how, err, want)
				}
				<-hold
			})
		}
	}
}
