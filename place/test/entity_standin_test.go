// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// inquire replies with the key and the cents, after it has done what How says.
type inquire struct{ How string }

func (m inquire) ReadOnly() bool { return m.How != "write" }

func (m inquire) IfExists() bool { return m.How == "existing" }

func (m inquire) Call(f *fund, self *banyan.Self) (string, error) {
	reply := fmt.Sprint(place.Key(self), "=", f.Cents)
	switch m.How {
	case "write":
		f.Cents++
	case "title":
		info, _ := self.Node().Info(self.PID())
		reply += " " + fmt.Sprint(info.Names)
	case "call":
		if _, err := banyan.Call(self, funds.Of("bank"), deposit{Cents: 1}); err != nil {
			panic(err)
		}
	case "go":
		ctx := self.Node().Context(context.Background())
		self.Go(func(context.Context) error { return banyan.Cast(ctx, funds.Of("bank"), credit{Cents: 1}) })
	case "detach":
		return reply, place.Post(self.Context(), funds.Of("bank"), credit{Cents: 1})
	case "key":
		key := make(chan string)
		go func() { key <- place.Key(self) }()
		reply = <-key + "=0"
	case "id":
		turnIDs.Store(place.TurnID(self), true)
		self.Logger().Debug("the stand-in exits")
	case "cast":
		return reply, banyan.Cast(self, funds.Of("bank"), credit{Cents: 1})
	case "defer":
		later := banyan.Defer[string](self)
		time.AfterFunc(time.Second, func() { _ = later.Reply(reply) }) // its process may have exited
	case "sleep":
		pass(8 * time.Second)
	case "refuse":
		return "", errDeclined
	case "panic":
		panic("broken")
	}
	return reply, nil
}

var turnIDs sync.Map

func init() { banyan.RegisterCall[inquire]("%fund_inquire") }

func entityStarts(c *servicetest.Cluster, kind string) (n uint64) {
	for node := range 3 {
		for _, k := range friend.Of[place.Placer]().Entities(c.Service(node).Placer, c.On(node), 0) {
			if k.Kind == kind {
				n += k.Starts
			}
		}
	}
	return n
}

// readAbsent reads new keys through all nodes, and returns how many entities have started for that.
func readAbsent(t *testing.T, c *servicetest.Cluster, kind *place.Kind[*fund], prefix string) uint64 {
	t.Helper()
	before := entityStarts(c, kind.Name())
	for i := range 60 {
		key := fmt.Sprint(prefix, i)
		if got, err := banyan.Call(c.On(i%3), kind.Of(key), inquire{}); err != nil || !strings.HasPrefix(got, key+"=") {
			t.Fatalf("%s: got %q, %v", key, got, err)
		}
	}
	return entityStarts(c, kind.Name()) - before
}

// withStandIns runs a test on nodes whose stand-ins are in use.
func withStandIns(t *testing.T, start func(*fund, *banyan.Self) error, test func(*servicetest.Cluster, *place.Kind[*fund])) {
	t.Helper()
	kind := fundsStartedBy(start)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		readAbsent(t, c, kind, "first")
		if n := readAbsent(t, c, kind, "second"); n > 0 {
			t.Fatalf("reads of absent keys have started %d entities", n)
		}
		test(c, kind)
	}, kind, funds)
}

func noStart(*fund, *banyan.Self) error { return nil }

func TestReadOfAbsentKeyStartsNoProcess(t *testing.T) {
	start := func(f *fund, _ *banyan.Self) error { f.Cents = 5; return nil }
	withStandIns(t, start, func(c *servicetest.Cluster, kind *place.Kind[*fund]) {
		for i := range 9 {
			key := fmt.Sprint("k", i)
			readAbsent(t, c, kind, key+"-")
			if got, err := banyan.Call(c.On(i%3), kind.Of(key), inquire{}); got != key+"=5" {
				t.Errorf("before the write: %q, %v", got, err)
			}
			must(t, turnOf(c.On((i+1)%3), kind.Of(key), func(f *fund, self *banyan.Self) error {
				f.Cents++
				self.Stop(nil)
				return nil
			}))
			c.Pass(time.Second)
			if got, err := banyan.Call(c.On((i+2)%3), kind.Of(key), inquire{}); got != key+"=6" {
				t.Errorf("after the write: %q, %v", got, err)
			}
		}
	})
}

// TestReadThatNeedsItsProcessGetsOne has a type of message surprise the stand-ins, through each node.
func TestReadThatNeedsItsProcessGetsOne(t *testing.T) {
	needs.Time(t)
	for _, how := range []string{"write", "title", "call", "cast", "go", "detach", "defer", "key", "id"} {
		withStandIns(t, noStart, func(c *servicetest.Cluster, kind *place.Kind[*fund]) {
			const keys = 9
			turnIDs.Clear()
			for i := range keys {
				key := fmt.Sprint("k", i)
				want := key + "=0"
				if how == "title" {
					want += " [place/visited fund:" + key + "]"
				}
				if got, err := banyan.Call(c.On(i%3), kind.Of(key), inquire{how}); got != want || err != nil {
					t.Errorf("%s: got %q, %v, want %q", how, got, err, want)
				}
				if how == "write" {
					must(t, hasCents(c, kind.Of(key), 1))
				}
			}
			c.Pass(time.Second)
			switch how {
			case "call", "cast", "go", "detach":
				must(t, hasCents(c, funds.Of("bank"), keys))
			case "id":
				if ids := maps.Collect(turnIDs.Range); len(ids) != keys {
					t.Errorf("%d calls had %d ids", keys, len(ids))
				}
			}
		})
	}
}

func TestConstructorThatNeedsItsProcessGetsOne(t *testing.T) {
	needs.Time(t)
	for how, act := range map[string]func(*banyan.Self) error{
		"post": func(self *banyan.Self) error { return place.Post(self, funds.Of("bank"), credit{Cents: 1}) },
		"cast": func(self *banyan.Self) error { return banyan.Cast(self, funds.Of("bank"), credit{Cents: 1}) },
		"call": func(self *banyan.Self) error {
			_, err := banyan.Call(self, funds.Of("bank"), deposit{Cents: 1})
			return err
		},
	} {
		start := func(_ *fund, self *banyan.Self) error {
			if strings.HasPrefix(place.Key(self), "special") {
				return act(self)
			}
			return nil
		}
		withStandIns(t, start, func(c *servicetest.Cluster, kind *place.Kind[*fund]) {
			const keys = 9
			for i := range keys {
				if _, err := banyan.Call(c.On(i%3), kind.Of(fmt.Sprint("special", i)), inquire{}); err != nil {
					t.Errorf("%s: %v", how, err)
				}
			}
			c.Pass(time.Second)
			if how == "post" { // it waits for the first write
				must(t, hasCents(c, funds.Of("bank"), 0))
				for i := range keys {
					_, err := banyan.Call(c.On(0), kind.Of(fmt.Sprint("special", i)), deposit{Cents: 1})
					must(t, err)
				}
				c.Pass(time.Second)
			}
			must(t, hasCents(c, funds.Of("bank"), keys))
		})
	}
}

func TestStandInReportsFailures(t *testing.T) {
	start := func(_ *fund, self *banyan.Self) error {
		if place.Key(self) == "invalid" {
			return errDeclined
		}
		return nil
	}
	withStandIns(t, start, func(c *servicetest.Cluster, kind *place.Kind[*fund]) {
		for key, how := range map[string]string{"invalid": "", "refused": "refuse"} {
			if _, err := banyan.Call(c.On(0), kind.Of(key), inquire{how}); err == nil || !strings.Contains(err.Error(), errDeclined.Error()) {
				t.Errorf("%s: got %v", key, err)
			}
		}
		if _, err := banyan.Call(c.On(0), kind.Of("broken"), inquire{"panic"}); !errors.Is(err, banyan.ErrDied) {
			t.Errorf("a panic gave %v", err)
		}
		readAbsent(t, c, kind, "later")
	})
}

// TestSlowReadDelaysOnlyItsKey also stops a node while its stand-ins are busy.
func TestSlowReadDelaysOnlyItsKey(t *testing.T) {
	withStandIns(t, noStart, func(c *servicetest.Cluster, kind *place.Kind[*fund]) {
		var slow sync.WaitGroup
		for i := range 40 { // more than there are stand-ins
			slow.Go(func() {
				key := fmt.Sprint("slow", i)
				got, err := banyan.Call(c.On(0), kind.Of(key), inquire{"sleep"}, banyan.Timeout(time.Minute))
				if got != key+"=0" {
					t.Errorf("%s: got %q, %v", key, got, err)
				}
			})
		}
		c.Pass(time.Second)
		began := time.Now()
		readAbsent(t, c, kind, "quick")
		if took := time.Since(began); took > time.Second {
			t.Errorf("the other reads took %v", took)
		}
		c.Stop(2)
		slow.Wait()
	})
}

func TestCastDoesNotWaitForSlowRead(t *testing.T) {
	withStandIns(t, noStart, func(c *servicetest.Cluster, kind *place.Kind[*fund]) {
		read := make(chan error)
		go func() {
			_, err := banyan.Call(c.On(0), kind.Of("k"), inquire{"sleep"}, banyan.Timeout(time.Minute))
			read <- err
		}()
		c.Pass(5 * time.Second) // longer than a start may take
		must(t, banyan.Cast(c.On(1), kind.Of("k"), credit{Cents: 1}))
		must(t, <-read)
		must(t, hasCents(c, kind.Of("k"), 1))
	})
}

func TestStandInReleasesKeyOfCallerThatGivesUp(t *testing.T) {
	needs.Time(t)
	start := func(_ *fund, self *banyan.Self) error {
		if strings.HasPrefix(place.Key(self), "slow") {
			pass(time.Second)
		}
		return nil
	}
	withStandIns(t, start, func(c *servicetest.Cluster, kind *place.Kind[*fund]) {
		for i := range 30 {
			key := fmt.Sprint("slow", i)
			ctx, cancel := context.WithTimeout(c.On(i%3), 500*time.Millisecond)
			_, err := banyan.Call(ctx, kind.Of(key), inquire{})
			cancel()
			if err == nil {
				t.Errorf("%s has answered before its constructor", key)
			}
			_, err = banyan.Call(c.On(0), kind.Of(key), deposit{Cents: 1})
			must(t, err)
		}
		readAbsent(t, c, kind, "later")
	})
}

func TestStandInObeysIfExists(t *testing.T) {
	withStandIns(t, noStart, func(c *servicetest.Cluster, kind *place.Kind[*fund]) {
		for i := range 30 {
			got, err := banyan.Call(c.On(i%3), kind.Of(fmt.Sprint("nobody", i)), inquire{How: "existing"})
			if !errors.Is(err, place.ErrNoEntity) {
				t.Fatalf("got %q, %v, want ErrNoEntity", got, err)
			}
		}
		if n := readAbsent(t, c, kind, "third"); n > 0 {
			t.Errorf("later reads have started %d entities", n)
		}
	})
}
