// SPDX-License-Identifier: Apache-2.0

//go:build pausepoints

package dist

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// Processes and goroutines call, send, run functions and give up, while links break and any goroutine may stand still
// anywhere. Each call ends in time, and messages keep their order.
func TestCallersWhereAnybodyStandsStill(t *testing.T) {
	banyan.RegisterType[numbered]()
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) { callersStandStill(t, seed) })
		if t.Failed() {
			t.Fatal("seed", seed)
		}
	}
}

// numbered is answered with its number.
type numbered struct {
	From banyan.PID
	N    int
}

func callersStandStill(t *testing.T, seed uint64) {
	const longest = 5 * time.Millisecond
	w := newTrio(t, nil)
	defer pausepoint.Control(pausepoint.Seeded(seed, longest))()
	if _, err := banyan.Spawn(w.b, newShop, banyan.Name("shop")); err != nil {
		t.Fatal(err)
	}
	w.b.Export("m", "f", 0, func(*banyan.Self, []any) error { return nil })
	shop := banyan.At[*shop]("shop", "nb@h")
	echo, err := banyan.Go(w.b, func(self *banyan.Self) error {
		for {
			m, err := banyan.ReceiveOf[numbered](self, self)
			if err != nil {
				return err
			}
			if err := banyan.Send(self, m.From, m.N); err != nil {
				return err
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	breaks := seed%4 == 3
	var all sync.WaitGroup
	work := func(ctx context.Context, r *rand.Rand) {
		for range 15 {
			limit, began := time.Second, time.Now()
			if r.IntN(5) == 0 {
				limit = time.Duration(1+r.IntN(5)) * time.Millisecond
			}
			var err error
			if r.IntN(4) == 0 {
				_, err = friend.Of[banyan.Node]().RunAt(ctx, "nb@h", "m", "f", nil)
			} else {
				_, err = banyan.Call(ctx, shop, echoText{"tea"}, banyan.Timeout(limit))
			}
			if err != nil && !breaks && (limit == time.Second || !errors.Is(err, banyan.ErrTimeout)) {
				t.Error(err)
			}
			if d := time.Since(began); d > 500*time.Millisecond && !breaks {
				t.Errorf("a call took %v", d)
			}
			if r.IntN(3) == 0 {
				time.Sleep(time.Duration(r.IntN(4)) * time.Millisecond) //lint:sleep its own business, in virtual time
			}
		}
	}
	for i := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, i))
		all.Add(1)
		switch i % 3 {
		case 0:
			go func() { defer all.Done(); work(w.a.Context(context.Background()), r) }()
		case 1:
			_, err = banyan.Go(w.a, func(self *banyan.Self) error { defer all.Done(); work(self, r); return nil })
		default:
			_, err = banyan.Go(w.a, func(self *banyan.Self) error {
				defer all.Done()
				for n := range 20 {
					if err := banyan.Send(self, echo, numbered{self.PID(), n}); err != nil || breaks {
						return err
					}
					if n%3 < 2 {
						continue // a few at a time
					}
					for want := n - 2; want <= n; want++ {
						if m, err := self.Receive(self); err != nil || m != want {
							t.Errorf("%v, %v; want %d", m, err, want)
						}
					}
				}
				return nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if breaks {
		for range 3 {
			time.Sleep(7 * time.Millisecond) //lint:sleep in virtual time
			if l := w.ta.linkTo("nb@h"); l != nil {
				l.Disconnect(nil)
			}
		}
	}
	all.Wait()
}
