// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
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

func TestOneNodeReportsMissingRegistration(t *testing.T) {
	needs.Time(t)
	eachSort(t, func(t *testing.T, declare func(...place.Option) placedPurse) {
		for wantFailures, mode := range map[int64]place.Option{3: place.Transactional(), 0: place.Saved()} {
			p := declare(mode)
			log, failures := &logText{}, new(atomic.Int64)
			withShop(t, 1, func(s *shop) {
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
			}, log.option(), countFailures(failures), p.Placed)
		}
	})
}

func TestRegisteredAndTimerMessagesAreNotReported(t *testing.T) {
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	log, failures := &logText{}, new(atomic.Int64)
	withShop(t, 1, func(s *shop) {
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
	}, log.option(), countFailures(failures), purses)
}
