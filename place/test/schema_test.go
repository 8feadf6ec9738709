// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

type writeOnly struct{ N int }

func (*writeOnly) Snapshot() (int, []byte, error) { return 1, nil, nil }

type snapshotOfMap struct {
	sampleOwn
	Orders place.Map[int, int]
}

type (
	alarmed  struct{ N int }
	badAlarm struct{ Until struct{ hours int } }
)

func (m badAlarm) Cast(s *alarmed, _ *banyan.Self) error { s.N = m.Until.hours; return nil }

func init() { place.RegisterReminder[badAlarm]("%bad_alarm") }

func TestUnsavableTypesAreRefusedAtStart(t *testing.T) {
	type hidden struct{ n int }
	type job struct{ Done chan bool }
	type queue struct{ Jobs []job }
	type byPointer struct{ Seen map[*int]bool }
	withShop(t, 1, func(s *shop) {
		for want, placed := range map[string]place.Placed{
			"field Jobs[].Done: a chan bool cannot be saved": build[queue](),
			"no exported field": place.Singleton("one", func(context.Context, *banyan.Self) (*hidden, error) {
				return &hidden{n: 1}, nil
			}, place.Saved()),
			`child "worker": its state: state *place_test.queue cannot be saved`: place.Tree("tree", supervisor.OneForOne,
				place.Child(supervisor.Worker("worker", zeroState[queue]), place.SavedOnMove())),
			"has Snapshot but no Restore":                  build[writeOnly](),
			"which Snapshot cannot save":                   build[snapshotOfMap](),
			"field Seen[key]: a key with a *int":           build[byPointer](),
			"field Orders: a place.Map does not work with": buildAs[ledger](place.SavedEvery(time.Second)),
			"field Orders: a place.Map needs the database": buildAs[ledger](place.Transactional(&memory{})),
			"still has Cents":                              build[ledger](place.Drop("Cents")),
			`reminder "%bad_alarm" (place_test.badAlarm) cannot be saved: field Until.hours`: build[alarmed](),
		} {
			expectError(t, s.Update(0, placed), want)
		}
		expectError(t, s.Update(0, buildAs[byPointer](place.Saved())), "a key with a *int")
		expectError(t, s.Update(0, buildAs[alarmed](place.Saved())), "field Until.hours")
	})
}

type (
	alarmV1 struct{ N int }
	alarmV2 struct{ N int }
	ringV1  struct{ Times int }
	ringV2  struct{ Times string }
)

func (ringV1) Cast(*alarmV1, *banyan.Self) error { return nil }
func (ringV2) Cast(*alarmV2, *banyan.Self) error { return nil }

func init() {
	place.RegisterReminder[ringV1]("%ring")
	place.RegisterReminder[ringV2]("%ring")
}

func TestSchemaHistory(t *testing.T) {
	type first struct{ A, N int }
	type removed struct{ N int }
	type reused struct {
		A string
		N int
	}
	type added struct{ B, N int }
	type flagged struct {
		N    int
		Flag bool
	}
	type counted struct{ N, Flag int }
	other := func(saving place.Option) place.Placed { return place.Singleton("other", zeroState[first], saving) }
	withShop(t, 1, func(s *shop) {
		for i, step := range []struct {
			placed []place.Placed
			want   string
		}{
			{[]place.Placed{build[removed]()}, ""},
			{[]place.Placed{build[reused]()}, "field A was int64 and is now string"}, // a sleeping entity may have it
			{[]place.Placed{build[first]()}, ""},
			{[]place.Placed{build[added]()}, "field A was removed and B was added"}, // the build that ran last has A
			{[]place.Placed{build[removed]()}, ""},
			{[]place.Placed{build[added]()}, ""},
			// A refused build records none of its schemas.
			{[]place.Placed{build[flagged](), place.Singleton("other", zeroState[reused], place.Saved())}, `"other": state`},
			{[]place.Placed{build[counted](place.Drop("B"))}, ""},
			{[]place.Placed{build[alarmV1]()}, ""},
			{[]place.Placed{build[alarmV2]()}, `reminder "%ring" (place_test.ringV2) does not fit`},
			{[]place.Placed{build[sampleOwn]()}, ""},
			{[]place.Placed{build[struct{ C bool }]()}, "an earlier build saved it with Snapshot"},
			{[]place.Placed{build[first]()}, ""},
		} {
			if err := s.Update(0, step.placed...); step.want != "" {
				expectError(t, err, step.want)
			} else if err != nil {
				t.Errorf("step %d: %v", i, err)
			}
		}
	}, build[first](), other(place.Saved()))
}

// TestRenameInStoreOfAnotherCluster has no history of schemas to go by.
func TestRenameInStoreOfAnotherCluster(t *testing.T) {
	type before struct{ Balance int }
	type after struct{ Cents int }
	store := place.Transactional(&memory{})
	wallets := buildAs[before](store)
	withShop(t, 1, func(s *shop) {
		if err := turnOf(s.On(0), wallets.Of("ann"), func(s *before, _ *banyan.Self) error {
			s.Balance = 5000
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}, wallets)
	renamed := buildAs[after](store)
	// The tokens of a new database begin at its time.
	launch{names: three[:1], at: bubbleStart.Add(time.Hour)}.run(t, func(s *shop) {
		err := turnOf(s.On(0), renamed.Of("ann"), func(*after, *banyan.Self) error { return nil })
		expectError(t, err, "has the field Balance and lacks Cents", `place:"Balance"`)
	}, renamed)
}

func TestRenameInErlangTermsIsRefused(t *testing.T) {
	type after struct{ Cents int }
	balance, err := etf.Marshal(5000)
	must(t, err)
	data, err := etf.Marshal(etf.List{etf.Tuple{"Balance", balance}})
	must(t, err)
	renamed := buildAs[after](place.Saved(&memory{state: &place.State{Data: data}}))
	withShop(t, 1, func(s *shop) {
		err := turnOf(s.On(0), renamed.Of("ann"), func(*after, *banyan.Self) error { return nil })
		expectError(t, err, "has the field Balance and lacks Cents", `place:"Balance"`)
	}, renamed)
}

type counting interface{ count() int }

func (a *alarmV1) count() int { a.N++; return a.N }

type countUp struct{}

func init() { banyan.RegisterCall[countUp]("%count_up") }

func (countUp) Call(c counting, _ *banyan.Self) (int, error) { return c.count(), nil }

func TestStateBehindInterface(t *testing.T) {
	one := place.Singleton("one", func(context.Context, *banyan.Self) (counting, error) { return &alarmV1{}, nil }, place.Saved())
	withShop(t, 1, func(s *shop) {
		for want := 1; want <= 2; want++ {
			if n, err := banyan.Call(s.ctx(three[0]), one, countUp{}); n != want || err != nil {
				t.Errorf("got %d, %v, want %d", n, err, want)
			}
			s.redeclare(one)
		}
	}, one)
}

func TestUnsavableTurnIsRolledBack(t *testing.T) {
	needs.Time(t)
	type unregistered struct{}
	type page struct {
		Edits int
		Text  string
		Meta  any
	}
	for _, saving := range []place.Option{place.Transactional(), place.Saved()} {
		pages := buildAs[page](saving)
		log := &logText{}
		withShop(t, 3, func(s *shop) {
			var process banyan.PID
			write := func(from string, f func(*page)) error {
				return turnOf(s.ctx(from), pages.Of("home"), func(p *page, self *banyan.Self) error {
					if !process.IsZero() && process != self.PID() {
						t.Error("the process has restarted")
					}
					process = self.PID()
					p.Edits++
					f(p)
					return nil
				})
			}
			for _, from := range three {
				err := write(from, func(p *page) { p.Text = strings.Repeat("x", 4<<20) })
				expectError(t, err, "place.Map")
				if !errors.Is(err, place.ErrStateTooLarge) || errors.Is(err, banyan.ErrDied) {
					t.Errorf("from %s: %v", from, err)
				}
			}
			expectError(t, write(three[0], func(p *page) { p.Meta = unregistered{} }), "field Meta", "banyan.RegisterType")
			if err := write(three[0], func(p *page) {
				if p.Edits != 1 || p.Text != "" || p.Meta != nil {
					t.Errorf("%d edits, %d bytes and %v are left of the failed turns", p.Edits-1, len(p.Text), p.Meta)
				}
				p.Text = strings.Repeat("x", 4<<20-5000) // just below the limit
			}); err != nil {
				t.Error(err)
			}
			if log.count("saved state is large") != 1 || log.count("field=Text") != 1 {
				t.Error("want one warning that names the field")
			}
		}, log.option(), pages)
	}
}

func TestSavedStateThatWouldNotReadBackIsRefused(t *testing.T) {
	type color string
	type page struct{ Meta any }
	pages := buildAs[page](place.Saved())
	type rates struct{ VAT int }
	type till struct {
		*rates
		Cents int
	}
	banyan.RegisterCall[handle[till]]("%handle")
	tills := place.Entities("till", func(context.Context, *banyan.Self) (*till, error) { return &till{rates: &rates{19}}, nil },
		place.Saved(), place.Shards(1))
	withShop(t, 1, func(s *shop) {
		set := func(meta any) error {
			return turnOf(s.On(0), pages.Of("home"), func(p *page, _ *banyan.Self) error {
				p.Meta = meta
				return nil
			})
		}
		must(t, set(map[string]any{"color": "red", "size": 1}))
		expectError(t, set(color("red")), "field Meta", "banyan.RegisterType")
		err := turnOf(s.On(0), tills.Of("a"), func(*till, *banyan.Self) error { return nil })
		expectError(t, err, "field rates", `place:"-"`)
	}, pages, tills)
}
