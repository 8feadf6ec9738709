// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
)

type (
	unlistedCall struct{}
	unlistedCast struct{}
	timerOnly    struct{}
	opaqueCall   struct{}
	opaqueReply  struct{ cents int }
	nestedCall   struct{ Lines []struct{ Cents int } }
	nestedReply  struct{ Total struct{ Cents int } }
)

func (unlistedCall) Call(*purse, *banyan.Self) (int, error)       { return 7, nil }
func (unlistedCast) Cast(*purse, *banyan.Self) error              { return nil }
func (timerOnly) Cast(p *purse, _ *banyan.Self) error             { p.Cents++; return nil }
func (opaqueCall) Call(*purse, *banyan.Self) (opaqueReply, error) { return opaqueReply{7}, nil }
func (nestedCall) Call(*purse, *banyan.Self) (nestedReply, error) { return nestedReply{}, nil }

func init() {
	banyan.RegisterCall[opaqueCall]("%opaque_call")
	banyan.RegisterCall[nestedCall]("%nested_call")
}

const localMessageWarning = "message cannot be sent between nodes"

// openStrict starts one node as servicetest does. failures counts what would fail the test.
func openStrict(t *testing.T, placed place.Placed) (s *shop, log *logText, failures *atomic.Int64) {
	log, failures = &logText{}, new(atomic.Int64)
	s = openNodes(t, "", three[:1], []banyan.Option{banyan.WithLogger(slog.New(slog.NewTextHandler(log, nil)))})
	node := s.sim.Node(three[0])
	nodelocal.Set[turn.Strict](node, func(error) { failures.Add(1) })
	s.redeclare(placed)
	return s, log, failures
}

func TestOneNodeReportsMissingRegistration(t *testing.T) {
	needs.Time(t)
	eachSort(t, func(t *testing.T, declare func(...place.Option) placedPurse) {
		for wantFailures, mode := range map[int64]place.Option{3: place.Transactional(), 0: place.Saved()} {
			synctest.Test(t, func(t *testing.T) {
				p := declare(mode)
				s, log, failures := openStrict(t, p.Placed)
				ctx := s.ctx(three[0])
				for range 2 {
					if err := banyan.Cast(ctx, p.dest, unlistedCast{}); err != nil {
						t.Fatal(err)
					}
					if got, err := banyan.Call(ctx, p.dest, unlistedCall{}); got != 7 || err != nil {
						t.Fatalf("got %d, %v; want 7", got, err)
					}
					if got, err := banyan.Call(ctx, p.dest, opaqueCall{}); got.cents != 7 || err != nil {
						t.Fatalf("got %v, %v; want 7", got, err)
					}
				}
				for text, want := range map[string]int{
					localMessageWarning: 3,
					`banyan.RegisterCall[unlistedCall](\"%unlisted_call\")`: 1,
					`banyan.RegisterCast[unlistedCast](\"%unlisted_cast\")`: 1,
					"opaqueReply.cents": 1,
				} {
					if n := log.count(text); n != want {
						t.Errorf("the log has %s %d times, want %d", text, n, want)
					}
				}
				if n := failures.Load(); n != wantFailures {
					t.Errorf("%d test failures, want %d", n, wantFailures)
				}
			})
		}
	})
}

func TestRegisteredAndTimerMessagesAreNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
		s, log, failures := openStrict(t, purses)
		if _, err := banyan.Call(s.ctx(three[0]), purses.Of("ann"), nestedCall{}); err != nil {
			t.Fatal(err)
		}
		s.must(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
			banyan.CastAfter[*purse](self, time.Millisecond, timerOnly{})
			return place.Remind(self, "r", time.Now(), addCents(10))
		}))
		pass(time.Second)
		if got := s.must(purses.Of("ann"), peek).Cents; got != 11 {
			t.Errorf("%d cents, want 11", got)
		}
		if n := log.count(localMessageWarning); n != 0 || failures.Load() != 0 {
			t.Errorf("%d warnings and %d test failures, want none", n, failures.Load())
		}
	})
}
