// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

type pinboard struct {
	Pins  int
	Notes map[string]any
}

// Terminate stores a value that cannot be saved, if there is a note for it.
func (b *pinboard) Terminate(*banyan.Self, error) {
	if b.Notes["last"] != nil {
		b.Notes["last"] = unregisteredNote{"lost"}
		b.Pins = 0
	}
}

type unregisteredNote struct{ Text string }

// pinNote stores a string, or a value that cannot be saved.
type pinNote struct {
	Key       string
	Unsavable bool
}

func (m pinNote) Call(b *pinboard, _ *banyan.Self) (int, error) {
	if b.Notes == nil {
		b.Notes = map[string]any{}
	}
	if m.Unsavable {
		b.Notes[m.Key] = unregisteredNote{"lost"}
		return b.Pins, nil
	}
	b.Notes[m.Key] = "text"
	b.Pins++
	return b.Pins, nil
}

type pinLater pinNote

func (m pinLater) Cast(b *pinboard, self *banyan.Self) error {
	_, err := pinNote(m).Call(b, self)
	return err
}

func TestLazyStateRefusesWhatItCannotSave(t *testing.T) {
	banyan.RegisterCall[pinNote]("%test_pin_note")
	banyan.RegisterCast[pinLater]("%test_pin_later")
	for name, mode := range map[string]place.Option{"SavedEvery": place.SavedEvery(time.Hour), "SavedOnMove": place.SavedOnMove()} {
		t.Run(name, func(t *testing.T) {
			boards := place.Entities("board", zeroState[pinboard], mode, place.Shards(1), place.Idle(time.Minute))
			withShop(t, 2, func(s *shop) {
				pin := func(m pinNote) error {
					_, err := banyan.Call(s.On(0), boards.Of("a"), m)
					return err
				}
				must(t, pin(pinNote{Key: "first"}))
				err := pin(pinNote{Key: "first", Unsavable: true})
				expectError(t, err, `field Notes["first"]`, "banyan.RegisterType")
				if !errors.Is(err, banyan.ErrNotRegistered) {
					t.Errorf("got %v, want ErrNotRegistered", err)
				}
				must(t, pin(pinNote{Key: "second"}))
				if _, found, err := boards.Peek(s.On(0), "a"); found || err != nil {
					t.Errorf("a refused call has caused a save: %t, %v", found, err)
				}

				// A cast has no caller, so the entity saves and crashes.
				must(t, banyan.Cast(s.On(0), boards.Of("a"), pinLater{Key: "third", Unsavable: true}))
				pass(time.Second)
				got, _, err := boards.Peek(s.On(0), "a")
				want := &pinboard{Pins: 2, Notes: map[string]any{"first": "text", "second": "text"}}
				if err != nil || !reflect.DeepEqual(got, want) {
					t.Errorf("got %+v, %v, want %+v", got, err, want)
				}
				if pins, err := banyan.Call(s.On(0), boards.Of("a"), pinNote{Key: "last"}); pins != 3 || err != nil {
					t.Errorf("got %d pins, %v", pins, err)
				}

				// Only the changes of Terminate are refused.
				pass(2 * time.Minute)
				got, _, err = boards.Peek(s.On(0), "a")
				if err != nil || got.Pins != 3 || got.Notes["last"] != "text" {
					t.Errorf("after Terminate: got %+v, %v", got, err)
				}
			}, boards)
		})
	}
}
