// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// storedRows returns the rows of all shards as text.
func (s *shop) storedRows() (rows []string) {
	s.t.Helper()
	err := db.At(banyan.Atom(s.names[0])).Rows(s.ctx(s.names[0]), "banyan_place_shards", "", "", func(r db.RowText) bool {
		rows = append(rows, fmt.Sprint(r))
		return true
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return rows
}

// rowsOf counts the rows that mention a key.
func (s *shop) rowsOf(key string) int {
	s.t.Helper()
	return len(slices.DeleteFunc(s.storedRows(), func(row string) bool { return !strings.Contains(row, key) }))
}

func withReminder(cents int, after time.Duration, m scripted) scripted {
	return do(func(p *purse, self *banyan.Self) error {
		p.Cents += cents
		return place.Remind(self, "later", time.Now().Add(after), m)
	})
}

func TestDeleteRemovesStateAndReminders(t *testing.T) {
	needs.Time(t)
	for _, mode := range []func(...place.Store) place.Option{place.Transactional, place.Saved} {
		for _, stores := range [][]place.Store{nil, {newCabinet()}} {
			purses := place.Entities("purse", newPurse, mode(stores...), place.Shards(2), place.Idle(5*time.Second))
			withShop(t, 3, func(s *shop) {
				var fired atomic.Int64
				fire := do(func(*purse, *banyan.Self) error { fired.Add(1); return nil })
				outside := func(key string) error { return purses.Delete(s.ctx("n1@sim"), key) }
				ways := map[string]func(key string) error{
					"awake":    outside,
					"sleeping": func(key string) error { pass(10 * time.Second); return outside(key) },
					"handler": func(key string) error {
						_, err := s.try(purses.Of(key), do(func(_ *purse, self *banyan.Self) error { return place.Delete(self) }))
						return err
					},
				}
				for key, remove := range ways {
					s.must(purses.Of(key), withReminder(5, time.Minute, fire))
					s.must(purses.Of(key), do(func(p *purse, _ *banyan.Self) error {
						p.onTerminate = func(p *purse, _ *banyan.Self) error { p.Cents++; return nil }
						return nil
					}))
					if stores == nil && s.rowsOf(key) != 2 {
						t.Errorf("%s: %d rows, want its state and its wake-up", key, s.rowsOf(key))
					}
					if err := errors.Join(remove(key), outside(key)); err != nil {
						t.Fatalf("%s: %v", key, err)
					}
					if stores == nil && s.rowsOf(key) != 0 {
						t.Errorf("%s: rows are left: %q", key, s.storedRows())
					}
					if got := s.must(purses.Of(key), addCents(1)).Cents; got != 1 {
						t.Errorf("%s: %d cents after the deletion and a deposit of 1", key, got)
					}
				}
				pass(2 * time.Minute)
				if fired.Load() != 0 {
					t.Errorf("%d deleted reminders fired", fired.Load())
				}
			}, purses)
		}
	}
}

// A holder that is cut off in the middle of a turn cannot write the key back after another node has deleted it.
func TestStaleHolderCannotUndoDelete(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	withShop(t, 3, func(s *shop) {
		stale := string(s.must(purses.Of("ann"), addCents(5)).Node)
		s.names = []string{string(other(banyan.Atom(stale)))}
		s.Sim.Isolate(stale)
		if err := banyan.Cast(s.ctx(stale), purses.Of("ann"), addCents(1)); err != nil {
			t.Fatal(err)
		}
		pass(20 * time.Second)
		if err := purses.Delete(s.ctx(s.names[0]), "ann"); err != nil {
			t.Fatal(err)
		}
		s.Sim.HealAll()
		pass(30 * time.Second)
		if got := s.must(purses.Of("ann"), peek); got.Cents != 0 || s.rowsOf("ann") != 0 {
			t.Errorf("the deleted entity is back: %+v", got)
		}
	}, purses)
}

func TestExpireAfter(t *testing.T) {
	needs.Time(t)
	var starts atomic.Int64
	declare := func(opts ...place.Option) *place.Kind[*purse] {
		return place.Entities("purse", func(ctx context.Context, self *banyan.Self) (*purse, error) {
			starts.Add(1)
			return newPurse(ctx, self)
		}, append(opts, place.Transactional(), place.Shards(2), place.Idle(20*time.Second))...)
	}
	purses := declare()
	withShop(t, 3, func(s *shop) {
		s.must(purses.Of("older"), addCents(1)) // stored before the option was added
		purses = declare(place.ExpireAfter(time.Minute))
		s.redeclare(purses)
		s.must(purses.Of("sleeping"), withReminder(1, time.Hour, addCents(1)))
		s.must(purses.Of("reading"), addCents(1))
		s.must(purses.Of("writing"), addCents(1))
		starts.Store(0)
		for i := range 9 {
			pass(10 * time.Second)
			s.must(purses.Of("writing"), addCents(1))
			if got := s.must(purses.Of("reading"), peek).Cents; i < 5 && got != 1 || i > 5 && got != 0 {
				t.Errorf("after %d s the entity that is only read has %d cents", 10*(i+1), got)
			}
		}
		if n := s.rowsOf("older") + s.rowsOf("sleeping") + s.rowsOf("reading"); n != 0 {
			t.Errorf("expired rows are left: %q", s.storedRows())
		}
		if got := s.must(purses.Of("writing"), peek).Cents; got != 10 || starts.Load() != 1 {
			t.Errorf("%d cents and %d starts; want 10, and one start for the read after the expiry", got, starts.Load())
		}
	}, purses)
}

func TestPrune(t *testing.T) {
	needs.Time(t)
	purses := place.Entities("purse", func(context.Context, *banyan.Self) (*purse, error) {
		return &purse{Cents: 100}, nil
	}, place.Saved(), place.Shards(2))
	withShop(t, 3, func(s *shop) {
		for i := range 300 { // more than a page; Saved stores the constructor's state
			s.must(purses.Of(fmt.Sprint("pristine", i)), peek)
		}
		s.must(purses.Of("changed"), addCents(-100))
		s.must(purses.Of("reminded"), withReminder(0, time.Hour, addCents(1)))
		if n, err := purses.Prune(s.ctx("n0@sim")); n != 300 || err != nil {
			t.Errorf("Prune = %d, %v; want 300", n, err)
		}
		if s.rowsOf("pristine") != 0 || s.rowsOf("changed") != 1 || s.rowsOf("reminded") != 2 {
			t.Errorf("rows after Prune: %q", s.storedRows())
		}
	}, purses)
}
