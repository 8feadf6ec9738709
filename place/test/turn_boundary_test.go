// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

func TestErrorRollsBackReminders(t *testing.T) {
	purses := place.Entities("purse", newPurse, place.Transactional(), place.Shards(1))
	withShop(t, 1, func(s *shop) {
		remind := func(self *banyan.Self, name, line string) error {
			return place.Remind(self, name, time.Now().Add(time.Second), logLine(line))
		}
		for key, change := range map[string]func(*banyan.Self) error{
			"added":    func(self *banyan.Self) error { return remind(self, "other", "lost") },
			"replaced": func(self *banyan.Self) error { return remind(self, "r", "lost") },
			"canceled": func(self *banyan.Self) error { return place.Cancel(self, "r") },
		} {
			to := purses.Of(key)
			s.must(to, do(func(_ *purse, self *banyan.Self) error { return remind(self, "r", "kept") }))
			_, err := s.try(to, do(func(_ *purse, self *banyan.Self) error {
				if err := change(self); err != nil {
					return err
				}
				return errDeclined
			}))
			if !errors.Is(err, errDeclined) {
				t.Fatalf("%s: got %v, want %v", key, err, errDeclined)
			}
			pass(2 * time.Second)
			if got := s.must(to, peek).Log; !slices.Equal(got, []string{"kept"}) {
				t.Errorf("%s: fired %q, want only the committed reminder", key, got)
			}
		}
	}, purses)
}

// TestReplyFromGoroutineWaitsForOpenTurn has a turn pass its result to a goroutine, which answers an earlier call.
func TestReplyFromGoroutineWaitsForOpenTurn(t *testing.T) {
	for name, mode := range map[string]func(*cabinet) place.Option{
		"Transactional": func(store *cabinet) place.Option { return place.Transactional(store) },
		"Saved":         func(store *cabinet) place.Option { return place.Saved(store) },
	} {
		store := newCabinet()
		purses := place.Entities("purse", newPurse, mode(store), place.Shards(1))
		withShop(t, 1, func(s *shop) {
			ann := purses.Of("ann")
			s.must(ann, addCents(1))
			cents := make(chan int, 1)
			waiting := s.begin(ann, do(func(_ *purse, self *banyan.Self) error {
				later := banyan.Defer[purseView](self)
				go func() { _ = later.Reply(purseView{Cents: <-cents}) }() // the caller checks the reply
				return nil
			}))
			release, _ := holdSaves(store)
			writing := s.begin(ann, do(func(p *purse, _ *banyan.Self) error {
				p.Cents = 5
				cents <- p.Cents
				pass(time.Millisecond) // the goroutine replies meanwhile
				return nil
			}))
			if len(waiting) > 0 {
				t.Errorf("%s: the reply has left before the commit", name)
			}
			release()
			for _, r := range []pursed{<-waiting, <-writing} {
				if r.err != nil || r.Cents != 5 {
					t.Errorf("%s: got %d cents, %v, want 5", name, r.Cents, r.err)
				}
			}
		}, purses)
	}
}
