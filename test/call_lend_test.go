// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// A caller runs the handler of an idle server on its own goroutine. A handler that does not return must not keep it
// past its deadline, that of its context, or the server's death.
func TestDeadlineOfALentCaller(t *testing.T) {
	const after = 300 * time.Microsecond // less than a tick of the scheduler
	for name, c := range map[string]struct {
		ctx  func(ctx context.Context) (context.Context, context.CancelFunc)
		soon func(n *banyan.Node, server banyan.PID)
		want error
	}{
		"deadline": {ctx: func(ctx context.Context) (context.Context, context.CancelFunc) {
			return banyan.Within(ctx, after), func() {}
		}, want: banyan.ErrTimeout},
		"context": {ctx: func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, after)
		}, want: banyan.ErrTimeout},
		"kill": {soon: func(n *banyan.Node, server banyan.PID) {
			_ = banyan.SendExit(outside(n), server, banyan.ErrKill)
		}, want: banyan.ErrKilled},
	} {
		for _, plain := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				bubble(t, func(t *testing.T, n *banyan.Node) {
					_, server := spawnLab(t, n)
					call := func(ctx context.Context) {
						cancel := func() {}
						if c.ctx != nil {
							ctx, cancel = c.ctx(ctx)
						}
						defer cancel()
						if c.soon != nil {
							time.AfterFunc(after, func() { c.soon(n, server.PID()) })
						}
						start := time.Now()
						_, err := banyan.Call(ctx, server, ask{func(*banyan.Self) (int, error) {
							time.Sleep(50 * time.Millisecond) //lint:sleep a handler that lasts, in virtual time
							return 1, nil
						}})
						if d := time.Since(start); !errors.Is(err, c.want) || d != after {
							t.Errorf("%v after %v", err, d)
						}
						time.Sleep(time.Second) //lint:sleep the handler returns before the node stops
					}
					if !plain {
						call(outside(n))
						return
					}
					over := make(chan struct{})
					if _, err := banyan.Go(n, func(self *banyan.Self) error {
						defer close(over)
						call(self)
						return nil
					}); err != nil {
						t.Fatal(err)
					}
					<-over
				})
			})
		}
	}
}

// A plain process that is to end, or is killed, while it runs the handler of a server that it calls does not wait
// for that.
func TestEndOfALentCaller(t *testing.T) {
	const after = 300 * time.Microsecond
	for _, reason := range []error{banyan.ErrKill, banyan.ErrShutdown} {
		t.Run(reason.Error(), func(t *testing.T) {
			bubble(t, func(t *testing.T, n *banyan.Node) {
				_, server := spawnLab(t, n)
				over := make(chan struct{})
				start := time.Now()
				pid, err := banyan.Go(n, func(self *banyan.Self) error {
					defer close(over)
					_, err := banyan.Call(self, server, ask{func(*banyan.Self) (int, error) {
						time.Sleep(50 * time.Millisecond) //lint:sleep the handler that lasts is what is tested, in virtual time
						return 1, nil
					}})
					if d := time.Since(start); err == nil || d != after {
						t.Errorf("%v after %v", err, d)
					}
					return nil
				})
				if err != nil {
					t.Fatal(err)
				}
				time.AfterFunc(after, func() { _ = banyan.SendExit(outside(n), pid, reason) })
				<-over
				time.Sleep(time.Second) //lint:sleep the handler returns, before the node stops
			})
		})
	}
}
