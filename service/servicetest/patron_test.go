// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"iter"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// patron is the state of the tests of reading: it has a map, a place.Map, a time and a pointer.
type patron struct {
	Cents int64
	City  string
	Tags  map[string]bool
	Loans place.Map[string, loan]
	Card  *card
	Seen  time.Time
}

type loan struct {
	Title string
	Days  int
}

type card struct{ Number string }

func newPatron(context.Context, *banyan.Self) (*patron, error) {
	return &patron{Tags: map[string]bool{}}, nil
}

// patronBuild is one build's declarations.
type patronBuild struct {
	*place.Kind[*patron]
	debt *place.KeyIndex[int64]
	city *place.KeyIndex[string]
}

// declarePatrons declares the first so many of the two indexes.
func declarePatrons(indexes int, opts ...place.Option) patronBuild {
	b := patronBuild{
		debt: place.Index("debt", func(p *patron) (int64, bool) { return p.Cents, p.Cents < 0 }),
		city: place.Index("city", func(p *patron) (string, bool) {
			if p.City == "Atlantis" {
				panic("no such city")
			}
			return p.City, p.City != ""
		}),
	}
	opts = append([]place.Option{place.Transactional(), place.Shards(16), place.Idle(2 * time.Second)}, opts...)
	b.Kind = place.Entities("patron", newPatron, append(opts, []place.Option{b.debt, b.city}[:indexes]...)...)
	return b
}

var errRefused = errors.New("refused")

// visit changes a patron, and returns the balance.
type visit struct {
	Cents       int64
	City, Book  string
	Fail, Leave bool
	Crash       bool
}

func (m visit) Call(p *patron, self *banyan.Self) (int64, error) {
	if m.Cents != 0 {
		p.Cents, p.Seen, p.Card = p.Cents+m.Cents, time.Now(), &card{place.Key(self)}
	}
	if m.City != "" {
		p.City, p.Tags[m.City] = m.City, true
	}
	if m.Book != "" {
		p.Loans.Set(m.Book, loan{m.Book, 14})
	}
	switch {
	case m.Crash:
		panic("out of ink")
	case m.Fail:
		return 0, errRefused
	case m.Leave:
		return 0, place.Delete(self)
	}
	return p.Cents, nil
}

// fine is a cast, a post and a reminder.
type fine struct{ Cents int64 }

func (m fine) Cast(p *patron, _ *banyan.Self) error {
	p.Cents -= m.Cents
	return nil
}

// schedule sets a reminder and posts a fine, both for a day later.
type schedule struct{ To string }

var scheduleTo func(key string) *place.Entity[*patron]

func (m schedule) Call(_ *patron, self *banyan.Self) (bool, error) {
	return true, errors.Join(place.Remind(self, "overdue", time.Now().Add(24*time.Hour), fine{5}),
		place.Post(self, scheduleTo(m.To), fine{7}, place.After(24*time.Hour)))
}

func init() {
	banyan.RegisterCall[visit]("%patron_visit")
	banyan.RegisterCall[schedule]("%patron_schedule")
	place.RegisterReminder[fine]("%patron_fine")
}

func (b patronBuild) visit(t *testing.T, ctx context.Context, key string, m visit) int64 {
	t.Helper()
	cents, err := banyan.Call(ctx, b.Of(key), m)
	if err != nil {
		t.Fatalf("%s %+v: %v", key, m, err)
	}
	return cents
}

func (b patronBuild) peek(t *testing.T, ctx context.Context, key string) *patron {
	t.Helper()
	p, found, err := b.Peek(ctx, key)
	if err != nil || found != (p != nil) {
		t.Fatalf("peek %s: %v, %v, %v", key, p, found, err)
	}
	return p
}

func gather[T any](seq iter.Seq2[T, error]) (list []T, err error) {
	for v, err := range seq {
		if err != nil {
			return list, err
		}
		list = append(list, v)
	}
	return list, nil
}

func every[T any](t *testing.T, seq iter.Seq2[T, error]) []T {
	t.Helper()
	list, err := gather(seq)
	if err != nil {
		t.Fatal(err)
	}
	return list
}
