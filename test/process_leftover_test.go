// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/leftover"
	"github.com/banyan-go/banyan/internal/turn"
)

// scribe writes down what it hears.
type scribe struct{ heard []string }

type dictate struct{ Text string }

func (m dictate) Cast(s *scribe, _ *banyan.Self) error {
	s.heard = append(s.heard, m.Text)
	return nil
}

// number has no pointers, and rides inside its envelope.
type number struct{ N int }

func (m number) Cast(s *scribe, _ *banyan.Self) error {
	s.heard = append(s.heard, fmt.Sprint(m.N))
	return nil
}

// holdOn keeps the scribe busy, sets a timer, and has it end after that with a reason.
type holdOn struct {
	until chan struct{}
	why   error
}

func (holdOn) Immutable() {}

func (m holdOn) Cast(_ *scribe, self *banyan.Self) error {
	banyan.CastAfter[*scribe](self, time.Minute, dictate{"after a minute"})
	banyan.CastAfter[*scribe](self, time.Hour, number{60})
	<-m.until
	self.Stop(m.why)
	return nil
}

type readScribe struct{}

func (readScribe) Call(s *scribe, _ *banyan.Self) (string, error) { return fmt.Sprint(s.heard), nil }

func init() { banyan.RegisterCast[dictate]("leftover_dictate"); banyan.RegisterCast[number]("") }

// What a server that ends in order has not handled goes to the next one, in order, with what its timers were to send.
func TestLeftovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		ctx := n.Context(t.Context())
		leave := func(why error) (left []turn.Leftover) {
			ref, err := banyan.SpawnState(n, &scribe{}, friend.Of[banyan.Node]().Leftovers(func(list []turn.Leftover) { left = list }))
			if err != nil {
				t.Fatal(err)
			}
			h := holdOn{make(chan struct{}), why}
			if err := banyan.Cast(ctx, ref, h); err != nil {
				t.Fatal(err)
			}
			for i := range 40 {
				if err := errors.Join(banyan.Cast(ctx, ref, number{i}), banyan.Cast(ctx, ref, dictate{"a"})); err != nil {
					t.Fatal(err)
				}
			}
			called := make(chan error)
			go func() {
				_, err := banyan.Call(ctx, ref, readScribe{})
				called <- err
			}()
			synctest.Wait()
			close(h.until)
			if err := <-called; !errors.Is(err, banyan.ErrNotDelivered) {
				t.Errorf("a call that waited: %v", err)
			}
			synctest.Wait()
			return left
		}
		if left := leave(errors.New("ink")); left != nil {
			t.Errorf("a crash leaves %v", left)
		}
		left := leave(nil)
		if len(left) != 82 {
			t.Fatalf("%d notes are left", len(left))
		}
		for i, l := range left { // as if they came from another node
			name, fields := friend.Of[banyan.Node]().LeftoverName(l)
			c, ok := leftover.New[*scribe](name, fields)
			if !ok {
				t.Fatalf("%q is not known", name)
			}
			switch note := c.Note.(type) {
			case *dictate:
				*note = *l.Note.(*dictate)
			case *number:
				*note = *l.Note.(*number)
			}
			c.Due = l.Due
			left[i] = c
		}
		<-time.After(time.Second)
		ref, err := banyan.Spawn(n, func(_ context.Context, self *banyan.Self) (*scribe, error) {
			banyan.CastAfter[*scribe](self, time.Minute, number{61}) // so it needs no other one
			friend.Of[banyan.Node]().Inherit(self, left)
			return &scribe{}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		want := "["
		for i := range 40 {
			want += fmt.Sprint(i, " a ")
		}
		want = want[:len(want)-1]
		if got, err := banyan.Call(ctx, ref, readScribe{}); got != want+"]" || err != nil {
			t.Errorf("%v, %v", got, err)
		}
		<-time.After(59*time.Second + time.Millisecond)
		if got, err := banyan.Call(ctx, ref, readScribe{}); got != want+" after a minute]" || err != nil {
			t.Errorf("%v, %v", got, err)
		}
		<-time.After(2 * time.Hour)
		if got, err := banyan.Call(ctx, ref, readScribe{}); got != want+" after a minute 61]" || err != nil {
			t.Errorf("%v, %v", got, err)
		}
		if _, ok := leftover.New[*scribe]("leftover_nothing", 1); ok {
			t.Error("there is a note of a name that nobody has given")
		}
	})
}
