// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/memengine"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

// slowDigests is an engine whose digests take time, as those of a large table do.
type slowDigests struct {
	*memengine.Client
	cost    time.Duration
	failing atomic.Bool
	calls   atomic.Int64
}

type slowSnapshot struct {
	external.Snapshot
	e *slowDigests
}

func (e *slowDigests) Snapshot(ctx context.Context, purpose external.Purpose) (external.Snapshot, error) {
	s, err := e.Client.Snapshot(ctx, purpose)
	if err != nil {
		return nil, err
	}
	return slowSnapshot{s, e}, nil
}

func (s slowSnapshot) Digests(ctx context.Context, table uint32) (external.Digests, error) {
	s.e.calls.Add(1)
	if s.e.failing.Load() {
		return external.Digests{}, errors.New("canceling statement due to statement timeout")
	}
	select {
	case <-time.After(s.e.cost):
	case <-ctx.Done():
	}
	return s.Snapshot.Digests(ctx, table)
}

type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) expect(t *testing.T, phrase string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !strings.Contains(l.text.String(), phrase) {
		t.Errorf("%q is not in the log: %s", phrase, &l.text)
	}
}

// startOnEngine starts a node and its database.
func startOnEngine(t *testing.T, engine external.Engine) (*banyan.Node, *db.DB, *lockedLog) {
	log := new(lockedLog)
	node, err := banyan.Start("follower@localhost", banyan.WithLogger(slog.New(slog.NewTextHandler(log, nil))))
	Check(t, err)
	t.Cleanup(func() { Check(t, node.Stop(context.Background())) })
	d, err := friend.Of[db.DB]().StartExternal(t.Context(), node, external.Options{Engine: engine, Lease: external.DefaultLease})
	Check(t, err)
	t.Cleanup(func() { Check(t, d.Close()) })
	return node, d, log
}

func TestFollowWithSlowDigests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		engine := &slowDigests{Client: memengine.NewServer(1).Open(""), cost: 12 * time.Second}
		_, d, log := startOnEngine(t, engine)
		table, err := db.NewTable[string, int64](t.Context(), d, "large")
		Check(t, err)
		var last atomic.Int64
		var follower sync.WaitGroup
		t.Cleanup(follower.Wait)
		follower.Go(func() {
			_ = table.Follow(t.Context(), func(changes []db.Change[string, int64]) error { // until the test ends
				for _, c := range changes {
					last.Store(c.Value)
				}
				return nil
			})
		})
		expectFollowed := func(n int64) {
			t.Helper()
			Check(t, d.Update(t.Context(), func(tx *db.Tx) error { return table.Put(tx, "a", n) }))
			<-time.After(2 * time.Minute)
			Check(t, equal("followed", last.Load(), n))
		}
		expectFollowed(1)
		before := engine.calls.Load()
		expectFollowed(2)
		Check(t, equal("polls in two minutes", engine.calls.Load()-before, 2))

		engine.failing.Store(true)
		<-time.After(2 * time.Minute)
		log.expect(t, "cannot read a followed table")
		log.expect(t, "statement timeout")
		engine.failing.Store(false)
		expectFollowed(3)
	})
}

// pickyName can be written with any text, but not read with all.
type pickyName struct{ text string }

func (n pickyName) MarshalBinary() ([]byte, error) { return []byte(n.text), nil }

func (n *pickyName) UnmarshalBinary(data []byte) error {
	n.text = string(data)
	if strings.HasPrefix(n.text, "bad") && picky.Load() {
		return errors.New("unknown name")
	}
	return nil
}

var picky atomic.Bool

type idleProbe struct{}

func TestRosterSkipsUndecodableRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, d, log := startOnEngine(t, memengine.NewServer(1).Open(""))
		ctx := node.Context(t.Context())
		table, err := db.NewTable[string, pickyName](ctx, d, "names")
		Check(t, err)
		put := func(key, text string) {
			Check(t, d.Update(ctx, func(tx *db.Tx) error { return table.Put(tx, key, pickyName{text}) }))
		}
		probes := roster.New("probes", func(context.Context, *banyan.Self, string, pickyName) (*idleProbe, error) {
			return new(idleProbe), nil
		})
		_, err = supervisor.New("top", supervisor.OneForOne, probes.Spec()).Start(node)
		Check(t, err)
		expect := func(want map[string]string) {
			t.Helper()
			<-time.After(70 * time.Second) // includes an audit
			entries, err := probes.List(ctx)
			Check(t, err)
			got := map[string]string{}
			for _, e := range entries {
				got[e.Key] = e.Args.text
			}
			if !maps.Equal(got, want) {
				t.Errorf("the roster has %v, want %v", got, want)
			}
		}
		picky.Store(false)
		put("kept", "first")
		put("never", "bad")
		put("running", "bad too")
		picky.Store(true)
		_, err = table.Fetch(ctx, []string{"never"})
		for _, err := range []error{err, table.Follow(ctx, func([]db.Change[string, pickyName]) error { return nil })} {
			if !strings.Contains(fmt.Sprint(err), "row with key never") {
				t.Errorf("a plain reader gets %v", err)
			}
		}
		Check(t, probes.Sync(ctx, func(context.Context) (map[string]pickyName, error) {
			return map[string]pickyName{"running": {"old"}}, nil
		}))

		var follower sync.WaitGroup
		t.Cleanup(follower.Wait)
		follower.Go(func() {
			if err := probes.Follow(ctx, table); !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		})
		expect(map[string]string{"kept": "first", "running": "old"})
		log.expect(t, "roster skips an invalid row")
		Check(t, d.Update(ctx, func(tx *db.Tx) error { return table.Delete(tx, "running") }))
		put("kept", "second")
		expect(map[string]string{"kept": "second"})
	})
}
