// SPDX-License-Identifier: Apache-2.0

package memengine

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/external"
)

// These tests check the faults. internal/test/conformance.TestEngineInMemory checks the rest.

var key = external.Key{Table: 1, Bytes: []byte("k")}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// firstCommit returns a write of key in a new session.
func firstCommit(t *testing.T, c *Client) *external.Commit {
	return &external.Commit{Session: must(c.NewSession(t.Context())), Seq: 1, Puts: []external.Put{{Key: key}}}
}

func stored(t *testing.T, s *Server) uint64 {
	return must(s.Open("other").Get(t.Context(), key)).Version
}

func TestLostRequestsHaveEveryOutcome(t *testing.T) {
	type outcome struct{ atOnce, finally bool }
	seen := map[outcome]bool{}
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			s := NewServer(seed)
			c := s.Open("a")
			commit := firstCommit(t, c)
			end := s.Inject(Fault{Host: "a", Loss: 1})
			if _, err := c.Commit(t.Context(), commit); err == nil || errors.Is(err, external.ErrNotApplied) {
				t.Errorf("seed %d: got %v, want an unknown outcome", seed, err)
			}
			end()
			atOnce := stored(t, s) != 0
			<-time.After(latestArrival)
			seen[outcome{atOnce, stored(t, s) != 0}] = true
			if got, want := must(c.Settle(t.Context(), commit.Session, 1)), stored(t, s); got != want {
				t.Errorf("seed %d: Settle returns %d, and the row has %d", seed, got, want)
			}
		})
	}
	if len(seen) != 3 {
		t.Errorf("got %+v, want commits that were applied at once, late and never", seen)
	}
}

func TestHeldCommitArrivesUnlessItIsSettled(t *testing.T) {
	for _, settled := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := NewServer(1)
			c := s.Open("a")
			commit := firstCommit(t, c)
			end := s.Inject(Fault{Host: "a", Unreachable: true})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := c.Commit(ctx, commit); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want a timeout", err)
			}
			if settled {
				must(s.Open("b").Settle(t.Context(), commit.Session, 1))
			}
			end()
			<-time.After(latestArrival)
			if applied := stored(t, s) != 0; applied == settled {
				t.Errorf("settled: %v, applied: %v", settled, applied)
			}
		})
	}
}

func TestFailoverToStandbyThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := NewServer(1), t.Context()
		c := s.Open("a")
		l := external.Lease{Node: "a", Left: time.Minute}
		l.ID = must(c.NewLease(ctx, l))
		commit := firstCommit(t, c)
		standby := s.Standby()
		must(c.Commit(ctx, commit))
		beat := must(c.Renew(ctx, l, external.Seen{}, nil))
		s.Failover(standby, 0)

		if _, err := c.Get(ctx, key); !errors.Is(err, errBroken) {
			t.Errorf("a read on an old connection: %v", err)
		}
		commit.Seq, commit.Applied = 2, 1
		if out := must(c.Commit(ctx, commit)); out.Verdict != external.Forgotten || stored(t, s) != 0 {
			t.Errorf("the next commit: %+v", out)
		}
		for _, seen := range []external.Seen{{Renewal: beat.Now}, {Commit: external.Witness{Session: commit.Session, Seq: 1}}} {
			if b := must(s.Open("a").Renew(ctx, l, seen, nil)); !b.Rewound || b.Renewed {
				t.Errorf("a renewal after %+v: %+v", seen, b)
			}
		}
		if got := c.Health().Timeline.Number; got != 2 {
			t.Errorf("the timeline is %d, want 2", got)
		}
	})
}
