// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type ledger struct {
	Cents  int64
	Orders place.Map[string, purchase] // the zero value is ready to use
}

type purchase struct {
	Cents int64
	Paid  bool
	Notes []string
}

func markPaid(s *ledger, id string) {
	o, _ := s.Orders.Get(id) // a copy
	o.Paid = true
	s.Orders.Set(id, o)
}

// mapRows counts the rows of all Maps, and those that mark one as garbage.
func mapRows(t *testing.T, c *servicetest.Cluster) (n int) {
	t.Helper()
	err := db.At(c.Service(0).Node.Name()).Rows(c.On(0), "banyan_place_shards", "", "", func(r db.RowText) bool {
		if row := fmt.Sprint(r); strings.Contains(row, "map/") {
			n++
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestMapHoldsCopiesAndRollsBack(t *testing.T) {
	ledgers := build[ledger]()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		edit(t, c, 0, ledgers, func(s *ledger) {
			notes := []string{"first"}
			s.Orders.Set("a", purchase{1, false, notes})
			s.Orders.Set("b", purchase{Cents: 2})
			notes[0] = "changed without Set"
			markPaid(s, "a")
		})
		err := turnOf(c.On(0), ledgers.Of("ann"), func(s *ledger, _ *banyan.Self) error {
			s.Orders.Delete("a")
			s.Orders.Set("c", purchase{})
			s.Orders.Clear()
			s.Orders.Set("d", purchase{})
			return errDeclined
		})
		if !errors.Is(err, errDeclined) {
			t.Fatal(err)
		}
		for _, when := range []string{"after the rollback", "after sleep"} {
			edit(t, c, 0, ledgers, func(s *ledger) {
				if got := fmt.Sprint(maps.Collect(s.Orders.All())); got != "map[a:{1 true [first]} b:{2 false []}]" {
					t.Errorf("%s: %s", when, got)
				}
			})
			c.Pass(2 * time.Minute)
		}
		if n := mapRows(t, c); n != 2 {
			t.Errorf("%d rows, want 2", n)
		}
		edit(t, c, 0, ledgers, func(s *ledger) { *s = ledger{} })
		c.Pass(time.Second)
		if mapRows(t, c) != 0 {
			t.Error("a replaced Map has left rows")
		}
	}, ledgers)
}

// TestMapExceedsOneCommit fills a Map with concurrent turns that do not fit into one commit together. The node that
// deletes the entity dies before it has removed the rows.
func TestMapExceedsOneCommit(t *testing.T) {
	needs.Time(t)
	const turns, each = 4, 300
	ledgers, note := build[ledger](), []string{strings.Repeat("x", 5000)}
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Move(ledgers, "ann", 1)
		var work sync.WaitGroup
		for turn := range turns {
			work.Go(func() {
				if err := turnOf(c.On(1), ledgers.Of("ann"), func(s *ledger, _ *banyan.Self) error {
					for i := range each {
						s.Orders.Set(strconv.Itoa(turn*each+i), purchase{Notes: note})
					}
					return nil
				}); err != nil {
					t.Error(err)
				}
			})
		}
		work.Wait()
		payAll := func(s *ledger) {
			for id := range s.Orders.All() {
				markPaid(s, id)
			}
		}
		err := turnOf(c.On(0), ledgers.Of("ann"), func(s *ledger, _ *banyan.Self) error {
			s.Orders.Set("7", purchase{Notes: slices.Repeat(note, 1000)})
			return nil
		})
		expectError(t, err, "field Orders[", "the element is too large")
		if !errors.Is(err, place.ErrStateTooLarge) {
			t.Errorf("an element of 5 MB: %v", err)
		}
		edit(t, c, 1, ledgers, payAll) // 6 MB in one turn
		edit(t, c, 2, ledgers, func(s *ledger) {
			if o, _ := s.Orders.Get("7"); s.Orders.Len() != turns*each || !o.Paid || !slices.Equal(o.Notes, note) {
				t.Errorf("%d orders after a move; paid: %v", s.Orders.Len(), o.Paid)
			}
		})
		if n := mapRows(t, c); n != turns*each {
			t.Errorf("%d rows, want %d", n, turns*each)
		}
		if err := ledgers.Delete(c.On(2), "ann"); err != nil {
			t.Fatal(err)
		}
		c.Kill(2)
		c.Pass(10 * time.Second)
		if mapRows(t, c) != 0 {
			t.Error("a deleted entity has left rows")
		}
	}, ledgers)
}

// TestMapSurvivesFaults checks that the elements always add up to the total in the same state, and that each
// acknowledged element is there, while five nodes are killed and updated.
func TestMapSurvivesFaults(t *testing.T) {
	needs.Time(t)
	for seed, saving := range []place.Option{place.Transactional(), place.Saved()} {
		ledgers := buildAs[ledger](saving)
		servicetest.Run(t, 5, func(c *servicetest.Cluster) {
			var acknowledged sync.Map
			var work sync.WaitGroup
			end := time.Now().Add(30 * time.Second)
			for client := range 4 {
				work.Go(func() {
					for i := 0; time.Now().Before(end); i++ {
						id := fmt.Sprint(client, "/", i)
						err := turnOf(c.On(0), ledgers.Of("ann"), func(s *ledger, _ *banyan.Self) error {
							s.Orders.Set(id, purchase{Cents: int64(i)})
							if i%7 == 0 {
								s.Orders.Delete(id)
								return errDeclined
							}
							s.Cents += int64(i)
							return nil
						})
						if err == nil {
							acknowledged.Store(id, true)
						}
						c.Pass(200 * time.Millisecond)
					}
				})
			}
			for random := rand.New(rand.NewPCG(uint64(seed), 0)); time.Now().Before(end); {
				node := 1 + random.IntN(4)
				c.Move(ledgers, "ann", node)
				c.Pass(time.Duration(random.IntN(2000)) * time.Millisecond)
				c.Kill(node)
				update(t, c, node, ledgers)
			}
			work.Wait()
			edit(t, c, 0, ledgers, func(s *ledger) {
				sum := int64(0)
				for id, o := range s.Orders.All() {
					sum += o.Cents
					acknowledged.Delete(id)
				}
				for id := range acknowledged.Range {
					t.Errorf("order %v is lost", id)
				}
				if sum != s.Cents || s.Orders.Len() < 50 {
					t.Errorf("%d orders add up to %d, want %d", s.Orders.Len(), sum, s.Cents)
				}
			})
		}, ledgers)
	}
}

// TestLargeTurnIsAtomic kills a node while it writes a turn that takes many commits.
func TestLargeTurnIsAtomic(t *testing.T) {
	needs.Time(t)
	const count = 1000
	ledgers, note := buildAs[ledger](place.Saved()), []string{strings.Repeat("x", 5000)} // so the call is not resent
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		edit(t, c, 2, ledgers, func(s *ledger) { s.Orders.Set("first", purchase{}) })
		c.Sim.Delay("n2@sim", "n0@sim", 5*time.Millisecond, 5*time.Millisecond)
		c.Sim.Delay("n2@sim", "n1@sim", 5*time.Millisecond, 5*time.Millisecond)
		sent := func() uint64 { return c.Sim.Node("n2@sim").Transport().(*dist.Transport).Stats().BytesOut }
		before := sent()
		var work sync.WaitGroup
		work.Go(func() {
			if err := turnOf(c.On(0), ledgers.Of("ann"), func(s *ledger, _ *banyan.Self) error {
				for i := range count {
					s.Orders.Set(strconv.Itoa(i), purchase{Notes: note})
				}
				s.Cents = count
				return nil
			}); err == nil {
				t.Error("the turn was acknowledged before the kill")
			}
		})
		for sent()-before < 2<<20 { // a fifth of the rows, to two followers
			c.Pass(5 * time.Millisecond)
		}
		c.Kill(2)
		work.Wait()
		c.Pass(10 * time.Second)
		edit(t, c, 0, ledgers, func(s *ledger) {
			if s.Cents != 0 || s.Orders.Len() != 1 {
				t.Errorf("%d cents and %d orders", s.Cents, s.Orders.Len())
			}
		})
		if n := mapRows(t, c); n != 1 {
			t.Errorf("%d rows, want 1", n)
		}
	}, ledgers)
}

func TestPlainMapBecomesMapAndBack(t *testing.T) {
	type plain struct{ Orders map[string]purchase }
	before, after := build[plain](), build[ledger]()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		edit(t, c, 0, before, func(s *plain) { s.Orders = map[string]purchase{"a": {Cents: 1}, "b": {Cents: 2}} })
		update(t, c, 0, after)
		edit(t, c, 0, after, func(s *ledger) { markPaid(s, "a") })
		if n := mapRows(t, c); n != 2 {
			t.Errorf("%d rows, want 2", n)
		}
		update(t, c, 0, before)
		edit(t, c, 0, before, func(s *plain) { s.Orders["c"] = purchase{} })
		c.Pass(2 * time.Minute)
		expectState(t, c, 0, before, plain{map[string]purchase{"a": {1, true, nil}, "b": {Cents: 2}, "c": {}}})
		if n := mapRows(t, c); n != 0 {
			t.Errorf("%d rows, want none", n)
		}
	}, before)
}

func TestMapInSingleton(t *testing.T) {
	needs.Time(t)
	banyan.RegisterCall[handle[ledger]]("%handle")
	one := place.Singleton("ledger", zeroState[ledger], place.Transactional())
	withShop(t, 3, func(s *shop) {
		for i := range 2 {
			if err := turnOf(s.ctx(three[0]), one, func(l *ledger, _ *banyan.Self) error {
				if l.Orders.Len() != i {
					t.Errorf("%d orders, want %d", l.Orders.Len(), i)
				}
				l.Orders.Set(strconv.Itoa(i), purchase{})
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			s.redeclare(one)
		}
	}, one)
}

type seeded struct{ Cents place.Map[string, int] }

func (s *seeded) Restore(int, []byte) error {
	n, _ := s.Cents.Get("main")
	s.Cents.Set("main", n+1)
	return nil
}

func TestPruneKeepsMapWithElements(t *testing.T) {
	banyan.RegisterCall[handle[seeded]]("%handle")
	accounts := place.Entities("wallet", func(context.Context, *banyan.Self) (*seeded, error) {
		s := &seeded{}
		s.Cents.Set("main", 0)
		return s, nil
	}, place.Transactional(), place.Shards(1))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		edit(t, c, 0, accounts, func(s *seeded) { s.Cents.Set("main", 100) })
		if n, err := accounts.Prune(c.On(0)); n != 0 || err != nil {
			t.Errorf("pruned %d, %v", n, err)
		}
	}, accounts)
}
