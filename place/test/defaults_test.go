// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type purseV1 struct{ Cents int }

type purseV2 struct {
	Cents  int
	Serial int // new
}

// purses is a build whose constructor gives Serial another value each time.
type purses struct {
	*place.Kind[*purseV2]
	starts atomic.Int64
	during func(*banyan.Self) error // runs in the constructor, unless it is nil
}

func newPurses(opts ...place.Option) *purses {
	banyan.RegisterCall[handle[purseV2]]("%handle")
	p := &purses{}
	start := func(_ context.Context, self *banyan.Self) (s *purseV2, err error) {
		s = &purseV2{Serial: int(p.starts.Add(1))}
		if p.during != nil {
			err = p.during(self)
		}
		return s, err
	}
	p.Kind = place.Entities("wallet", start, append(opts, place.Shards(2), place.Idle(time.Minute))...)
	return p
}

func storePurses(t *testing.T, c *servicetest.Cluster, k *place.Kind[*purseV1], keys ...string) {
	t.Helper()
	for _, key := range keys {
		must(t, turnOf(c.On(0), k.Of(key), func(s *purseV1, _ *banyan.Self) error { s.Cents = 5; return nil }))
	}
}

func (p *purses) called(t *testing.T, ctx context.Context, key string) (state purseV2) {
	t.Helper()
	must(t, turnOf(ctx, p.Of(key), func(s *purseV2, _ *banyan.Self) error { state = *s; return nil }))
	return state
}

func (p *purses) peeked(t *testing.T, ctx context.Context, key string) purseV2 {
	t.Helper()
	s, found, err := p.Peek(ctx, key)
	if err != nil || !found {
		t.Fatal(found, err)
	}
	return *s
}

func TestReadersSeeDefaults(t *testing.T) {
	before, after := build[purseV1](), newPurses()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		storePurses(t, c, before, "call", "peek", "client", "watch", "state", "export")
		update(t, c, 0, after.Kind)
		ctx := c.On(0)
		seen := map[string]purseV2{"call": after.called(t, ctx, "call"), "peek": after.peeked(t, ctx, "peek")}
		seen["client"] = after.peeked(t, c.Dial("web@sim"), "client")
		for s, err := range after.Watch(ctx, "watch") {
			must(t, err)
			seen["watch"] = *s
			break
		}
		shown, err := nodeOf(c, 0).State(ctx, "wallet", "state")
		if err != nil || shown.Problem != "" || !strings.Contains(string(shown.JSON), "5") {
			t.Errorf("%+v, %v", shown, err)
		}
		var lines strings.Builder
		must(t, nodeOf(c, 0).Export(ctx, "wallet", &lines))
		if !strings.Contains(lines.String(), `{"key":"export","state":{"Cents":5,"Serial":6}}`) {
			t.Error(lines.String())
		}
		c.Pass(2 * time.Minute)
		for key := range seen {
			after.peeked(t, ctx, key)
		}
		if n := after.starts.Load(); n != 6 {
			t.Errorf("%d starts for 6 entities", n)
		}
		for key, want := range seen {
			if got := after.called(t, ctx, key); got != want || got.Serial == 0 || after.peeked(t, ctx, key) != want {
				t.Errorf("%s: a call sees %+v, and the first read %+v", key, got, want)
			}
		}
	}, before)
}

type purseTick struct{}

func (purseTick) Cast(s *purseV2, _ *banyan.Self) error { s.Cents++; return nil }

func TestDefaultsAreNoChange(t *testing.T) {
	place.RegisterReminder[purseTick]("%purse_tick")
	before, after := build[purseV1](place.ExpireAfter(10*time.Minute)), newPurses(place.ExpireAfter(10*time.Minute))
	after.during = func(self *banyan.Self) error {
		return place.Remind(self, "tick", time.Now().Add(time.Second), purseTick{})
	}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		storePurses(t, c, before, "ann", "deleted")
		update(t, c, 0, after.Kind)
		must(t, after.Delete(c.On(0), "deleted"))
		c.Pass(6 * time.Minute)
		after.peeked(t, c.On(0), "ann")
		c.Pass(time.Minute)
		if got := after.peeked(t, c.On(0), "ann"); got != (purseV2{5, 1}) {
			t.Errorf("got %+v", got)
		}
		c.Pass(4 * time.Minute)
		for _, key := range []string{"ann", "deleted"} {
			if _, found, err := after.Peek(c.On(0), key); found || err != nil {
				t.Error(key, found, err)
			}
		}
	}, before)
}

func TestDefaultsOfConstructorsThatPeekOrFail(t *testing.T) {
	before, after := build[purseV1](), newPurses()
	after.during = func(self *banyan.Self) error {
		if place.Key(self) == "broken" {
			return errors.New("no connection")
		}
		_, _, err := after.Peek(self, map[string]string{"ann": "bob", "bob": "ann"}[place.Key(self)])
		return err
	}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		storePurses(t, c, before, "ann", "bob", "broken")
		update(t, c, 0, after.Kind)
		if got := after.peeked(t, c.On(0), "ann"); got != (purseV2{5, 1}) {
			t.Errorf("got %+v", got)
		}
		_, _, err := after.Peek(c.On(0), "broken")
		expectError(t, err, "no connection")
		shown, err := nodeOf(c, 0).State(c.On(0), "wallet", "broken")
		if err != nil || !strings.Contains(shown.Problem, "shown as zero") {
			t.Errorf("%+v, %v", shown, err)
		}
	}, before)
}

func TestConstructorsThatPeekAtOneEntitySeeItsDefaults(t *testing.T) {
	keys := []string{"ann", "bob", "cy", "dee"}
	before, after := build[purseV1](), newPurses()
	after.during = func(self *banyan.Self) error {
		if place.Key(self) == "settings" {
			time.Sleep(time.Second) //lint:sleep a slow constructor, in simulated time
			return nil
		}
		s, _, err := after.Peek(self, "settings")
		if err == nil && s.Serial == 0 {
			t.Errorf("%s has read %+v", place.Key(self), s)
		}
		return err
	}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		storePurses(t, c, before, append(keys, "settings")...)
		update(t, c, 0, after.Kind)
		var readers sync.WaitGroup
		for _, key := range keys {
			readers.Go(func() {
				if _, _, err := after.Peek(c.On(0), key); err != nil {
					t.Error(err)
				}
			})
		}
		readers.Wait()
	}, before)
}

func TestDefaultsOfConstructorsThatCallTheReader(t *testing.T) {
	type lobby struct{ Rooms int }
	banyan.RegisterCall[handle[lobby]]("%handle")
	lobbies := place.Entities("lobby", zeroState[lobby], place.Shards(2))
	before, after := build[purseV1](), newPurses()
	after.during = func(self *banyan.Self) error {
		key := place.Key(self)
		return turnOf(self, lobbies.Of("main"), func(_ *lobby, self *banyan.Self) error {
			_, _, err := after.Peek(self, key)
			return err
		})
	}
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		storePurses(t, c, before, "called", "peeked")
		update(t, c, 0, after.Kind, lobbies)
		update(t, c, 1, after.Kind, lobbies)
		c.Move(lobbies, "main", 0)
		c.Move(after, "called", 1)
		if got := after.called(t, c.On(0), "called"); got != (purseV2{5, 1}) {
			t.Errorf("got %+v", got)
		}
		var seen *purseV2
		peek := func(_ *lobby, self *banyan.Self) (err error) {
			seen, _, err = after.Peek(self, "peeked")
			return err
		}
		err := turnOf(c.On(0), lobbies.Of("main"), peek)
		expectError(t, err, "may be waiting for this process")
		if !place.Classify(err).Temporary {
			t.Error("it is not temporary:", err)
		}
		c.Pass(time.Second)
		must(t, turnOf(c.On(0), lobbies.Of("main"), peek))
		if seen.Serial == 0 || *seen != after.called(t, c.On(0), "peeked") {
			t.Errorf("the retry got %+v", seen)
		}
	}, before, lobbies)
}

// The constructor of a purse calls the first of several desks, each desk calls the next, and the last one peeks at the
// purse. The desks alternate between the nodes.
func TestDefaultsOfConstructorsThatWaitForTheReader(t *testing.T) {
	type desk struct{ Visits int }
	banyan.RegisterCall[handle[desk]]("%handle")
	for _, shape := range []struct {
		name               string
		desks              int
		inConstructors     bool // the desks call and peek while they start
		beginsWithLastDesk bool // so the cycle closes after the read has begun
	}{
		{name: "two handlers", desks: 2},
		{name: "five handlers", desks: 5},
		{name: "one constructor", desks: 1, inConstructors: true},
		{name: "three constructors", desks: 3, inConstructors: true},
		{name: "the reader starts first", desks: 3, inConstructors: true, beginsWithLastDesk: true},
	} {
		t.Run(shape.name, func(t *testing.T) {
			before, after := build[purseV1](), newPurses()
			var desks *place.Kind[*desk]
			var visit func(ctx context.Context, number int) error
			work := func(self *banyan.Self) error {
				number, _ := strconv.Atoi(place.Key(self))
				if number < shape.desks {
					return visit(self, number+1)
				}
				s, _, err := after.Peek(self, "ann")
				if err == nil && s.Cents != 5 {
					t.Errorf("the last desk has read %+v", s)
				}
				return err
			}
			visit = func(ctx context.Context, number int) error {
				return turnOf(ctx, desks.Of(strconv.Itoa(number)), func(_ *desk, self *banyan.Self) error {
					if shape.inConstructors {
						return nil
					}
					return work(self)
				})
			}
			desks = place.Entities("desk", func(_ context.Context, self *banyan.Self) (*desk, error) {
				if shape.inConstructors {
					return &desk{}, work(self)
				}
				return &desk{}, nil
			}, place.Shards(8))
			after.during = func(self *banyan.Self) error { return visit(self, 1) }
			servicetest.Run(t, 2, func(c *servicetest.Cluster) {
				storePurses(t, c, before, "ann")
				update(t, c, 0, after.Kind, desks)
				update(t, c, 1, after.Kind, desks)
				for number := 1; number <= shape.desks; number++ {
					c.Move(desks, strconv.Itoa(number), number%2)
				}
				if shape.beginsWithLastDesk {
					must(t, visit(c.On(0), shape.desks))
				}
				got := after.called(t, c.On(0), "ann")
				if got.Cents != 5 || got.Serial == 0 || got != after.peeked(t, c.On(1), "ann") {
					t.Errorf("a call sees %+v, and Peek %+v", got, after.peeked(t, c.On(1), "ann"))
				}
			}, before, desks)
		})
	}
}

// A constructor that waits for something else does not make a reader miss the defaults.
func TestConstructorSeesDefaultsOfOneThatReadsAnother(t *testing.T) {
	before, after := build[purseV1](), newPurses()
	next := map[string]string{"ann": "bob", "bob": "cy"}
	after.during = func(self *banyan.Self) error {
		key, reads := next[place.Key(self)]
		if !reads {
			time.Sleep(time.Second) //lint:sleep a slow constructor, in simulated time
			return nil
		}
		s, _, err := after.Peek(self, key)
		if err == nil && s.Serial == 0 {
			t.Errorf("%s has read %+v", place.Key(self), s)
		}
		return err
	}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		storePurses(t, c, before, "ann", "bob", "cy")
		update(t, c, 0, after.Kind)
		var first sync.WaitGroup
		first.Go(func() { after.called(t, c.On(0), "bob") })
		c.Pass(500 * time.Millisecond)
		after.called(t, c.On(0), "ann")
		first.Wait()
	}, before)
}

// Ann's constructor gives up on Bob, whose constructor then reads her.
func TestConstructorSeesDefaultsOfOneThatHasGivenUp(t *testing.T) {
	for _, how := range []string{"call", "peek"} {
		t.Run(how, func(t *testing.T) {
			before, after := build[purseV1](), newPurses()
			var read atomic.Int64
			after.during = func(self *banyan.Self) error {
				if place.Key(self) == "bob" {
					time.Sleep(time.Second) //lint:sleep a slow constructor, in simulated time
					s, _, err := after.Peek(self, "ann")
					if err == nil {
						read.Store(int64(s.Serial))
					}
					return err
				}
				brief, cancel := context.WithTimeout(self, 300*time.Millisecond)
				defer cancel()
				if how == "call" {
					_ = turnOf(brief, after.Of("bob"), func(*purseV2, *banyan.Self) error { return nil })
				} else {
					_, _, _ = after.Peek(brief, "bob")
				}
				time.Sleep(2 * time.Second) //lint:sleep likewise
				return nil
			}
			servicetest.Run(t, 1, func(c *servicetest.Cluster) {
				storePurses(t, c, before, "ann", "bob")
				update(t, c, 0, after.Kind)
				ann := after.called(t, c.On(0), "ann")
				c.Pass(time.Second)
				if read.Load() != int64(ann.Serial) {
					t.Errorf("bob has read the serial %d of %+v", read.Load(), ann)
				}
			}, before)
		})
	}
}

func TestPageSeesDefaults(t *testing.T) {
	before := build[purseV1](place.IndexBy("sum", place.Asc(func(s *purseV1) int { return s.Cents })))
	bySum := place.IndexBy("sum", place.Asc(func(s *purseV2) int { return s.Cents + s.Serial }))
	after := newPurses(bySum)
	var connected atomic.Bool // until then, the backfill cannot store the defaults
	after.during = func(*banyan.Self) error {
		if !connected.Load() {
			return errors.New("no connection")
		}
		return nil
	}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		storePurses(t, c, before, "ann", "bob", "cy")
		update(t, c, 0, after.Kind)
		c.Pass(10 * time.Second)
		_, _, err := bySum.Page(c.On(0), "", 10)
		expectError(t, err, "no connection")
		connected.Store(true)
		rows, _, err := bySum.Page(c.On(0), "", 10)
		if err != nil || len(rows) != 3 {
			t.Fatal(rows, err)
		}
		for _, row := range rows {
			if want := after.called(t, c.On(0), row.Key); *row.State != want || want.Serial == 0 {
				t.Errorf("%s: the page has %+v, and a call sees %+v", row.Key, row.State, want)
			}
		}
	}, before)
}

func TestKeyFromAnOlderBackupGetsDefaults(t *testing.T) {
	before := build[purseV1](place.Index("sum", func(s *purseV1) (int, bool) { return s.Cents, true }))
	bySum := place.Index("sum", func(s *purseV2) (int, bool) { return s.Cents + s.Serial, true })
	after := newPurses(bySum)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		storePurses(t, c, before, "ann")
		backup := backUp(t, c)
		update(t, c, 0, after.Kind)
		must(t, turnOf(c.On(0), after.Of("ann"), func(s *purseV2, _ *banyan.Self) error { s.Cents = 100; return nil }))
		c.Pass(5 * time.Second) // the backfill ends
		_, err := restoreKey(t, c, backup, "wallet", "ann", place.RestoreOptions{})
		must(t, err)
		c.Pass(time.Second)
		var values []int
		for hit, err := range bySum.From(c.On(0), 0) {
			must(t, err)
			values = append(values, hit.Value)
		}
		got := after.peeked(t, c.On(0), "ann")
		if got.Serial == 0 || !slices.Equal(values, []int{5 + got.Serial}) || after.called(t, c.On(0), "ann") != got {
			t.Errorf("the index has %v for %+v", values, got)
		}
	}, before)
}

func TestIndexesSeeDefaults(t *testing.T) {
	// No sample can tell the two functions apart, so this index is not rebuilt.
	before := build[purseV1](place.Index("kept", func(s *purseV1) (int, bool) { return s.Cents, true }))
	kept := place.Index("kept", func(s *purseV2) (int, bool) { return s.Cents + s.Serial, true })
	unique := place.Unique("serial", func(s *purseV2) (string, bool) { return fmt.Sprint(s.Serial), true })
	for name, opts := range map[string][]place.Option{"kept": {kept}, "added": {kept, unique}} {
		after := newPurses(opts...)
		t.Run(name, func(t *testing.T) {
			servicetest.Run(t, 1, func(c *servicetest.Cluster) {
				storePurses(t, c, before, "ann", "bob", "cy")
				update(t, c, 0, after.Kind)
				c.Pass(5 * time.Second)
				var values []int
				for hit, err := range kept.From(c.On(0), 0) {
					must(t, err)
					values = append(values, hit.Value)
					serial := after.called(t, c.On(0), hit.Key).Serial
					if name == "added" {
						wantOwner(t, c.On(0), unique, fmt.Sprint(serial), hit.Key)
					}
					if hit.Value != 5+serial {
						t.Errorf("%+v has the serial %d", hit, serial)
					}
				}
				if !slices.Equal(values, []int{6, 7, 8}) {
					t.Error(values)
				}
			}, before)
		})
	}
}

func TestDefaultsInARollingUpdate(t *testing.T) {
	before, after := build[purseV1](), newPurses()
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		storePurses(t, c, before, "ann")
		update(t, c, 0, after.Kind)
		c.Move(before, "ann", 1)
		if got := after.peeked(t, c.On(0), "ann"); got != (purseV2{5, 0}) {
			t.Errorf("on the earlier build: %+v", got)
		}
		for cents := 5; cents < 7; cents++ {
			c.Move(after, "ann", 0)
			if got := after.peeked(t, c.On(0), "ann"); got != (purseV2{cents, 1}) {
				t.Errorf("on the new build: %+v", got)
			}
			edit(t, c, 1, before, func(s *purseV1) { s.Cents++ })
		}
	}, before)
}

func TestReadKeepsDroppedFields(t *testing.T) {
	type euros struct{ Euros float64 }
	var starts atomic.Int64
	before := build[euros]()
	after := place.Entities("wallet", func(context.Context, *banyan.Self) (*WalletV3, error) {
		starts.Add(1)
		return &WalletV3{}, nil
	}, place.Shards(2), place.Drop("Euros"))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		edit(t, c, 0, before, func(s *euros) { s.Euros = 1.5 })
		update(t, c, 0, after)
		for range 2 {
			if s, _, err := after.Peek(c.On(0), "ann"); err != nil || s.Cents != 150 || starts.Load() != 1 {
				t.Error(s, err, starts.Load())
			}
		}
		update(t, c, 0, before)
		expectState(t, c, 0, before, euros{1.5})
	}, before)
}

func TestAmbiguousTurnOfAnEarlierBuildFails(t *testing.T) {
	type oldLine struct{ Name string }
	type line struct{ Name, Gift string }
	type oldCart struct{ Lines []oldLine }
	type cart struct{ Lines []line }
	before, after := build[oldCart](), build[cart]()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		edit(t, c, 0, after, func(s *cart) { s.Lines = []line{{"tea", "for Ann"}, {"tea", "for Bob"}} })
		update(t, c, 0, before)
		err := turnOf(c.On(0), before.Of("ann"), func(s *oldCart, _ *banyan.Self) error { s.Lines = s.Lines[1:]; return nil })
		expectError(t, err, "oldLine", "a field named ID")
		if !place.Classify(err).Temporary {
			t.Error("it is not temporary:", err)
		}
		edit(t, c, 0, before, func(s *oldCart) { s.Lines = append(s.Lines, oldLine{"cup"}) })
		update(t, c, 0, after)
		expectState(t, c, 0, after, cart{[]line{{"tea", "for Ann"}, {"tea", "for Bob"}, {"cup", ""}}})
	}, after)
}
