// SPDX-License-Identifier: Apache-2.0

package route_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/route"
)

// backend takes 50 ms, except for the share of calls that it fails at once.
type backend struct {
	err     error
	percent int
	calls   int
}

type (
	query     struct{ SoldOut bool }
	takeCalls struct{ Repair bool }
)

func (m query) Call(b *backend, self *banyan.Self) (bool, error) {
	b.calls++
	switch {
	case m.SoldOut:
		return false, errRefused
	case b.calls*37%100 < b.percent:
		return false, b.err
	}
	wait(self, 50*time.Millisecond)
	return true, nil
}

func (m takeCalls) Call(b *backend, _ *banyan.Self) (calls int, _ error) {
	calls, b.calls = b.calls, 0
	if m.Repair {
		b.percent = 0
	}
	return calls, nil
}

func init() {
	banyan.RegisterCall[query]("%query")
	banyan.RegisterCall[takeCalls]("%take_calls")
}

var errNoDatabase = fmt.Errorf("query: %w", &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED})

// backends is six servers, of which the first few are broken, and a router on node a.
type backends struct {
	t      *testing.T
	ctx    context.Context
	refs   []banyan.Ref[*backend]
	router *route.Router[*backend]
}

func withBackends(t *testing.T, broken int, how backend, brokenOn string, o route.Option, f func(backends)) {
	bubble(t, 1, []string{"a@sim", "b@sim"}, func(t *testing.T, c *banyantest.Sim) {
		b := backends{t: t, ctx: outside(c.Node("a@sim"))}
		for i := range 6 {
			state, node := backend{}, "b@sim"
			if i < broken {
				state, node = how, brokenOn
			}
			ref, err := banyan.SpawnState(c.Node(node), &state)
			if err == nil {
				ref, err = banyan.RefOf[*backend](c.Node("a@sim"), ref.PID())
			}
			if err != nil {
				t.Fatal(err)
			}
			b.refs = append(b.refs, ref)
		}
		b.router = route.New(c.Node("a@sim"), banyan.Refs(b.refs...), o, route.Seed(1))
		f(b)
	})
}

// share runs ten clients for 30 seconds, and returns the percentage of their calls that the first servers got. It then
// repairs all servers.
func (b backends) share(first int) float64 {
	var clients sync.WaitGroup
	for range 10 {
		clients.Go(func() {
			for end := time.Now().Add(30 * time.Second); time.Now().Before(end); <-time.After(10 * time.Millisecond) {
				_, _ = banyan.Call(b.ctx, b.router, query{})
			}
		})
	}
	clients.Wait()
	part, total := 0, 0
	for i, ref := range b.refs {
		calls, err := banyan.Call(b.ctx, ref, takeCalls{Repair: true})
		if err != nil {
			b.t.Fatal(err)
		}
		total += calls
		if i < first {
			part += calls
		}
	}
	return 100 * float64(part) / float64(total)
}

func (b backends) ejected() (n int) {
	for _, target := range b.router.Targets() {
		if target.Ejected {
			n++
		}
	}
	return n
}

func TestFailingServerGetsLessTraffic(t *testing.T) {
	for _, c := range []struct {
		name          string
		broken        int
		how           backend
		most, ifBlind float64 // percent, and that for a policy that ignores load
	}{
		{"network error", 1, backend{err: errNoDatabase, percent: 100}, 3, 3},
		{"timeout", 1, backend{err: context.DeadlineExceeded, percent: 100}, 3, 3},
		{"plain error", 1, backend{err: errors.New("no database"), percent: 100}, 3, 19},
		{"some errors", 1, backend{err: errors.New("no database"), percent: 40}, 17, 19},
		{"most servers", 4, backend{err: errNoDatabase, percent: 100}, 30, 67},
	} {
		for _, policy := range []route.Policy{route.Adaptive, route.LeastLoaded, route.TwoChoices, route.RoundRobin, route.Random, route.Weighted} {
			t.Run(fmt.Sprint(c.name, "/", policy), func(t *testing.T) {
				most := c.most
				if policy == route.RoundRobin || policy == route.Random || policy == route.Weighted {
					most = c.ifBlind
				}
				withBackends(t, c.broken, c.how, "b@sim", policy, func(b backends) {
					got := b.share(c.broken)
					b.t.Logf("%.1f %%", got)
					if got > most {
						b.t.Errorf("the broken servers got more than %v %% of the calls", most)
					}
				})
			})
		}
	}
}

func TestNearServerIsAvoidedUntilItRecovers(t *testing.T) {
	withBackends(t, 1, backend{err: errors.New("no database"), percent: 100}, "a@sim", route.NearNode, func(b backends) {
		if broken, repaired := b.share(1), b.share(1); broken > 4 || repaired < 10 {
			b.t.Errorf("it got %.1f %% of the calls while broken, and %.1f %% afterwards", broken, repaired)
		}
	})
}

func TestRefusalsEjectNoServer(t *testing.T) {
	withBackends(t, 0, backend{}, "b@sim", route.Adaptive, func(b backends) {
		for _, to := range []banyan.Dest[*backend]{b.router.Key("hot"), b.router} {
			for range 200 {
				if _, err := banyan.Call(b.ctx, to, query{SoldOut: true}); !errors.Is(err, errRefused) || b.ejected() > 0 {
					b.t.Fatalf("got %v, and %d are ejected", err, b.ejected())
				}
			}
		}
	})
}

func TestCommonFailureDoesNotEjectAll(t *testing.T) {
	withBackends(t, 6, backend{err: errNoDatabase, percent: 100}, "b@sim", route.Adaptive, func(b backends) {
		if got := b.share(3); got < 30 || got > 70 || b.ejected() > 1 {
			b.t.Errorf("half of the servers got %.1f %%, and %d are ejected", got, b.ejected())
		}
	})
}

func TestOneFailingKeyEjectsNoServer(t *testing.T) {
	withBackends(t, 6, backend{err: errNoDatabase, percent: 100}, "b@sim", route.Adaptive, func(b backends) {
		for want, keys := range []int{1, 100} {
			for i := range 100 {
				_, _ = banyan.Call(b.ctx, b.router.Key(fmt.Sprint(i%keys)), query{})
			}
			if b.ejected() != want {
				b.t.Errorf("%d failing keys have ejected %d servers, want %d", keys, b.ejected(), want)
			}
		}
	})
}
