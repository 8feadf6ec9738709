// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"errors"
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

func TestOneNodeRefusesUnregisteredMessages(t *testing.T) {
	needs.Time(t)
	eachSort(t, func(t *testing.T, declare func(...place.Option) placedPurse) {
		for _, mode := range []place.Option{place.Transactional(), place.Unsaved()} {
			p := declare(mode)
			withShop(t, 1, func(s *shop) {
				ctx := s.ctx(three[0])
				_, callErr := banyan.Call(ctx, p.dest, unlistedCall{})
				_, replyErr := banyan.Call(ctx, p.dest, opaqueCall{})
				_, heldErr := banyan.Call(ctx, p.dest, do(func(_ *purse, self *banyan.Self) error {
					return banyan.Cast(self, p.dest, unlistedCast{})
				}))
				expectError(t, heldErr, "banyan.RegisterCast[unlistedCast]")
				for want, err := range map[string]error{
					`banyan.RegisterCall[unlistedCall]("%unlisted_call")`: callErr,
					`banyan.RegisterCast[unlistedCast]("%unlisted_cast")`: banyan.Cast(ctx, p.dest, unlistedCast{}),
					"opaqueReply.cents": replyErr,
				} {
					expectError(t, err, want)
					if !errors.Is(err, banyan.ErrNotRegistered) || !errors.Is(err, banyan.ErrNotDelivered) {
						t.Errorf("got %v, want ErrNotRegistered and ErrNotDelivered", err)
					}
				}
			}, p.Placed)
		}
	})
}

func TestLocalMessagesNeedNoRegistration(t *testing.T) {
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	withShop(t, 1, func(s *shop) {
		if _, err := banyan.Call(s.ctx(three[0]), purses.Of("ann"), nestedCall{}); err != nil {
			t.Fatal(err)
		}
		s.must(purses.Of("ann"), do(func(_ *purse, self *banyan.Self) error {
			banyan.CastAfter[*purse](self, time.Millisecond, timerOnly{})
			return errors.Join(banyan.Cast(self, banyan.Me[*purse](self), timerOnly{}), place.Remind(self, "r", time.Now(), addCents(10)))
		}))
		pass(time.Second)
		if got := s.must(purses.Of("ann"), peek).Cents; got != 12 {
			t.Errorf("%d cents, want 12", got)
		}
	}, purses)
}
