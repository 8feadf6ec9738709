// SPDX-License-Identifier: Apache-2.0

// This file tests the stores of a three-node service whose states are Erlang terms in the table banyan_place. It has:
//
//   - 500 cart entities. Every tenth has two reminders: "soon", which is overdue, and "far", which is due in 2150.
//   - 50 counter entities, which implement Snapshot and Restore. Counter i has the value i+1.
//   - A singleton counter with the value 42.
//   - A tree with two counters. Child 1 has the value 43; the other child was never written.
//
// The stored types, their registered names and the placement options must stay as that service declared them. Use
// only the public API here, so that the tests do not depend on how package place stores its rows.
//
// The directory must be named main. Address was registered without a name, so it is stored as "main.Address", and in
// a test binary the first part of that name is the last element of the import path.

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/released/archive"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/supervisor"
)

const (
	serviceArchive = "testdata/stores-6fe7244.tgz"
	numCarts       = 500
	numCounters    = 50
	remindEvery    = 10 // every tenth cart has reminders
)

var farReminder = time.Date(2150, 1, 1, 0, 0, 0, 0, time.UTC)

// TestServiceData opens the data directories of the three nodes.
func TestServiceData(t *testing.T) {
	needs.Time(t)
	checkUpgrade(t, filepath.Join(archive.Unpack(t, serviceArchive, "service"), "service"))
}

// TestServiceBackup restores the backup into three empty nodes.
func TestServiceBackup(t *testing.T) {
	needs.Time(t)
	backup := filepath.Join(archive.Unpack(t, serviceArchive, "service.backup"), "service.backup")
	checkUpgrade(t, t.TempDir(), "-restore", backup, "-restore-paused=false")
}

// TestServiceDataUpgradedIdle upgrades and restarts before it calls any entity. In the other tests, every entity is
// running during the upgrade and is written afterwards, which would hide a row that a migration has skipped.
func TestServiceDataUpgradedIdle(t *testing.T) {
	needs.Time(t)
	data := filepath.Join(archive.Unpack(t, serviceArchive, "service"), "service")
	c := startService(t, data)
	c.upgrade()
	c.stop()
	startService(t, data).check("after an upgrade and a restart", 0)
}

// checkUpgrade checks all state after opening, after an upgrade, after a write to every process, and after a restart
// of all nodes. args are additional flags for the first start.
func checkUpgrade(t *testing.T, data string, args ...string) {
	reminded.Clear()
	c := startService(t, data, args...)
	for i := 0; i < numCarts; i += remindEvery { // no call has started these entities
		c.await("the overdue reminder of "+key(i), func() error {
			if _, ok := reminded.Load(key(i)); !ok {
				return errors.New("not delivered")
			}
			return nil
		})
	}
	c.check("after opening", 0)

	c.upgrade()
	c.check("after the upgrade", 0)
	c.write()
	c.check("after the upgrade and a write", 1)

	c.stop()
	startService(t, data).check("after the restart", 1)
}

// Line is registered as a tuple.
type Line struct {
	SKU   string
	Count int
}

// Address is registered as a map.
type Address struct{ Street, City string }

// Cart is saved field by field.
type Cart struct {
	Owner    string
	Lines    []Line
	Ship     *Address
	Prices   map[string]float64
	At       time.Time
	Blob     []byte
	Reminded int
}

func key(i int) string { return fmt.Sprintf("user:%d/é", i) }

// wantCart returns cart i after its overdue reminder and the given number of Append calls.
func wantCart(i, writes int) Cart {
	c := Cart{
		Owner:  key(i),
		Lines:  []Line{{"tea", i}, {"grüße", -i}},
		Ship:   &Address{"Road " + strconv.Itoa(i), "東京"},
		Prices: map[string]float64{"tea": 1.5, "x": float64(i)},
		At:     time.Unix(1_700_000_000+int64(i), 123).UTC(),
		Blob:   []byte{0, 255, byte(i)},
	}
	if i%remindEvery == 0 {
		c.Reminded = 1
	}
	for range writes {
		c.Lines = append(c.Lines, Line{"milk", i})
	}
	return c
}

// Ring is the reminder message. N is 1 for "soon" and 1000 for "far".
type Ring struct{ N int }

// reminded is the set of keys that have received a Ring. Tests that use it cannot run in parallel.
var reminded sync.Map

func (m Ring) Cast(c *Cart, self *banyan.Self) error {
	c.Reminded += m.N
	reminded.Store(place.Key(self), true)
	return nil
}

// Compare returns how a cart differs from wantCart(I, Writes), or "". It compares inside the entity, so that the
// encoding of the reply cannot affect the result.
type Compare struct{ I, Writes int }

func (m Compare) Call(c *Cart, _ *banyan.Self) (string, error) {
	if want := wantCart(m.I, m.Writes); !reflect.DeepEqual(*c, want) {
		return fmt.Sprintf("got %+v (ship to %+v), want %+v (ship to %+v)", *c, c.Ship, want, want.Ship), nil
	}
	return "", nil
}

// Append adds a line to a cart.
type Append struct{ Line Line }

func (m Append) Call(c *Cart, _ *banyan.Self) (int, error) {
	c.Lines = append(c.Lines, m.Line)
	return len(c.Lines), nil
}

// Counter is saved with Snapshot and Restore.
type Counter struct{ n int }

func (c *Counter) Snapshot() (int, []byte, error) { return 7, []byte(strconv.Itoa(c.n)), nil }

func (c *Counter) Restore(version int, data []byte) (err error) {
	if version != 7 {
		return fmt.Errorf("snapshot has version %d, want 7", version)
	}
	c.n, err = strconv.Atoi(string(data))
	return err
}

// Add adds N to a counter and returns the new value.
type Add struct{ N int }

func (m Add) Call(c *Counter, _ *banyan.Self) (int, error) {
	c.n += m.N
	return c.n, nil
}

func fresh[S any](context.Context, *banyan.Self) (*S, error) { return new(S), nil }

var (
	carts    = place.Entities("cart", fresh[Cart], place.Saved())
	counters = place.Entities("counter", fresh[Counter], place.Saved(), place.Shards(8))
	single   = place.Singleton("single", fresh[Counter], place.Saved())
	tree     = place.Tree("tree", supervisor.OneForOne,
		place.Child(supervisor.Worker("child", fresh[Counter]), place.Count(2), place.Saved()))
)

func init() {
	banyan.RegisterCall[Compare]("compare")
	banyan.RegisterCall[Append]("append")
	banyan.RegisterCall[Add]("add")
	banyan.RegisterType[Line]("line")
	banyan.RegisterType[Address]()
	place.RegisterReminder[Ring]("ring")
}

// storedCounter is a counter process and its value in the archive.
type storedCounter struct {
	name  string
	dest  banyan.Dest[*Counter]
	value int
}

func storedCounters() []storedCounter {
	list := []storedCounter{
		{"the singleton", single, 42},
		{"child 0 of the tree", place.To[*Counter](tree, "child", 0), 0},
		{"child 1 of the tree", place.To[*Counter](tree, "child", 1), 43},
	}
	for i := range numCounters {
		list = append(list, storedCounter{"counter " + key(i), counters.Of(key(i)), i + 1})
	}
	return list
}

// runningService is the three nodes of the service, in this process.
type runningService struct {
	t    *testing.T
	s    *service.Service // the node that makes the calls
	ctx  context.Context  // for calls from that node
	stop func()           // stops all nodes at once, without draining, and waits for them
}

var callTimeout = banyan.Timeout(30 * time.Second)

// startService starts the three nodes on the directory data and waits until all of them have started.
func startService(t *testing.T, data string, more ...string) *runningService {
	t.Helper()
	tmp, epmd := t.TempDir(), strconv.Itoa(erltest.FreePort(t))
	cookie := filepath.Join(tmp, "cookie")
	if err := os.WriteFile(cookie, []byte("K7Q2M4X9WZPLRT5BVN3HCD8F"), 0o600); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(tmp, "log"))
	if err != nil {
		t.Fatal(err)
	}
	logger := slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))

	names := []string{"a@127.0.0.1", "b@127.0.0.1", "c@127.0.0.1"}
	ctx, cancel := context.WithCancel(t.Context())
	started, exited := make(chan *service.Service, len(names)), make(chan struct{}, len(names))
	var nodes sync.WaitGroup
	for _, name := range names {
		args := append([]string{"-node", name, "-nodes", strings.Join(names, ","), "-data", data,
			"-meet", filepath.Join(tmp, "meet"), "-cookie-file", cookie, "-epmd", epmd, "-drain", "0"}, more...)
		nodes.Go(func() {
			err := service.Run(ctx, "kept", args, carts, counters, single, tree,
				service.Signals(), service.With(banyan.WithLogger(logger)),
				service.Start(func(_ context.Context, s *service.Service) error { started <- s; return nil }))
			if err != nil {
				t.Errorf("node %s: %v", name, err)
			}
			exited <- struct{}{}
		})
	}
	c := &runningService{t: t, stop: func() { cancel(); nodes.Wait() }}
	t.Cleanup(func() {
		c.stop()
		log.Close()
		if text, _ := os.ReadFile(log.Name()); t.Failed() && len(text) > 0 {
			t.Logf("start of the node logs:\n%.8000s", text)
		}
	})
	timeout := time.After(time.Minute)
	for range names {
		select {
		case c.s = <-started:
		case <-exited:
			t.Fatal("a node exited during startup")
		case <-timeout:
			t.Fatal("the nodes did not start within a minute")
		}
	}
	c.ctx = c.s.Node.Context(ctx)
	return c
}

// await polls f until it returns nil, and fails the test after a minute.
func (c *runningService) await(what string, f func() error) {
	c.t.Helper()
	deadline := time.Now().Add(time.Minute)
	for err := f(); err != nil; err = f() {
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting for %s: %v", what, err)
		}
		<-time.After(20 * time.Millisecond)
	}
}

// upgrade calls DB.Upgrade. It retries ErrOldBuild, because a node reports its version shortly after it starts.
func (c *runningService) upgrade() {
	c.t.Helper()
	c.await("the upgrade", func() error {
		ctx, cancel := context.WithTimeout(c.ctx, time.Minute)
		defer cancel()
		err := c.s.DB.Upgrade(ctx)
		if err != nil && !errors.Is(err, db.ErrOldBuild) {
			c.t.Fatalf("upgrade: %v", err)
		}
		return err
	})
}

// write changes the state of every entity, the singleton and both children of the tree once.
func (c *runningService) write() {
	c.t.Helper()
	for i := range numCarts {
		if _, err := banyan.Call(c.ctx, carts.Of(key(i)), Append{Line{"milk", i}}, callTimeout); err != nil {
			c.t.Fatalf("write cart %s: %v", key(i), err)
		}
	}
	for _, counter := range storedCounters() {
		if _, err := banyan.Call(c.ctx, counter.dest, Add{1}, callTimeout); err != nil {
			c.t.Fatalf("write %s: %v", counter.name, err)
		}
	}
}

// check verifies every reminder and every state, after the given number of calls to write.
func (c *runningService) check(stage string, writes int) {
	c.t.Helper()
	for i := range numCarts {
		var want time.Time
		if i%remindEvery == 0 {
			want = farReminder
		}
		// Reminders are loaded in the background, and "soon" is the next one until it has been handled.
		c.await("the next reminder of "+key(i)+" "+stage, func() error {
			ctx, cancel := context.WithTimeout(c.ctx, 30*time.Second)
			defer cancel()
			info, err := ops.PlaceAt(c.s.Node.Name()).Entity(ctx, "cart", key(i))
			if err == nil && !info.Remind.Equal(want) {
				err = fmt.Errorf("due at %v, want %v", info.Remind, want)
			}
			return err
		})
		if diff, err := banyan.Call(c.ctx, carts.Of(key(i)), Compare{i, writes}, callTimeout); err != nil {
			c.t.Fatalf("%s: read cart %s: %v", stage, key(i), err)
		} else if diff != "" {
			c.t.Fatalf("%s: cart %s: %s", stage, key(i), diff)
		}
	}
	for _, counter := range storedCounters() {
		if got, err := banyan.Call(c.ctx, counter.dest, Add{0}, callTimeout); err != nil {
			c.t.Fatalf("%s: read %s: %v", stage, counter.name, err)
		} else if want := counter.value + writes; got != want {
			c.t.Fatalf("%s: %s is %d, want %d", stage, counter.name, got, want)
		}
	}
}
