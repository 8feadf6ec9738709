// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// followed is the log of one key in memory, with its tail.
type followed struct {
	t       *testing.T
	log     []store.LogEntry
	last    uint64
	absent  bool
	reads   int
	tail    Tail
	windows []*Window
}

func newFollowed(t *testing.T, entries int) *followed {
	l := &followed{t: t}
	l.tail.Read = l.read
	l.grow(entries)
	l.advance()
	return l
}

func (l *followed) add(e store.LogEntry) {
	l.last++
	e.Seq = store.NewSeq(1, l.last)
	l.log = append(l.log, e)
}

func (l *followed) grow(n int) {
	for range n {
		l.add(store.LogEntry{Data: fmt.Append(nil, l.last+1)})
	}
}

func (l *followed) delete(index int) {
	l.add(store.LogEntry{Deletes: l.log[index].Seq, Data: fmt.Appendf(nil, "-%s", l.log[index].Data)})
	l.log = slices.Delete(l.log, index, index+1)
}

func (l *followed) read(_ context.Context, q store.LogQuery) (store.LogPage, error) {
	l.reads++
	if l.absent {
		return store.LogPage{Absent: true}, nil
	}
	rest := slices.DeleteFunc(slices.Clone(l.log), func(e store.LogEntry) bool {
		passed := q.From != "" && (q.Backward && e.Seq >= q.From || !q.Backward && e.Seq <= q.From)
		return passed || e.Deletes != "" && !q.Edits
	})
	if q.Backward {
		slices.Reverse(rest)
	}
	n := min(len(rest), q.Limit)
	return store.LogPage{Entries: rest[:n], More: n < len(rest)}, nil
}

func (l *followed) advance() {
	for more := true; more; {
		w, again, err := l.tail.Advance(l.t.Context())
		must(l.t, err)
		more = again
		if w != nil {
			l.windows = append(l.windows, w)
		}
	}
}

type testFollower struct {
	Follower
	l       *followed
	yielded []string
}

func (l *followed) follow(configure func(*Follower)) *testFollower {
	f := &testFollower{l: l}
	f.Read = l.read
	f.Yield = func(e *Shared) (bool, error) {
		f.yielded = append(f.yielded, string(e.Data))
		return true, nil
	}
	if configure != nil {
		configure(&f.Follower)
	}
	f.catchUp()
	return f
}

func (f *testFollower) catchUp() {
	_, err := f.CatchUp(f.l.t.Context(), f.l.windows[len(f.l.windows)-1])
	must(f.l.t, err)
}

func TestFollowersShareEachRead(t *testing.T) {
	l := newFollowed(t, 3)
	followers := []*testFollower{l.follow(nil), l.follow(nil), l.follow(nil)}
	l.reads = 0
	l.grow(3*followPage - 1)
	l.advance()
	for _, f := range followers {
		f.catchUp()
		expectList(t, "yielded", f.yielded, dataOf(l.log)...)
	}
	expect(t, "reads", l.reads, 3)
}

func TestFollowerBeginsWithLastEntries(t *testing.T) {
	for _, last := range []int{0, 1, followPage, 2*followPage - 1, 1000} {
		l := newFollowed(t, 2*followPage)
		l.delete(0)
		l.advance()
		entries := dataOf(l.log[:len(l.log)-1])
		f := l.follow(func(f *Follower) { f.FromEnd, f.Last = true, last })
		l.delete(0)
		l.advance()
		f.catchUp()
		expectList(t, fmt.Sprint("yielded with ", last), f.yielded, append(entries[max(len(entries)-last, 0):], "-2")...)
	}
}

func TestNewFollowerGetsNoDeletedEntryFromWindow(t *testing.T) {
	l := newFollowed(t, 1)
	l.grow(2)
	l.advance()
	l.delete(1)
	l.advance()
	f := l.follow(func(f *Follower) { f.Query.From = l.log[0].Seq })
	expectList(t, "yielded", f.yielded, "3", "-2")
}

func TestFollowerGetsEntriesThatArePutBack(t *testing.T) {
	l := newFollowed(t, 2)
	l.absent = true
	l.advance()
	f := l.follow(nil)
	l.absent = false
	l.advance()
	f.catchUp()
	expectList(t, "yielded", f.yielded, "1", "2")
}

func TestFollowerStopsWithYieldOrFailedRead(t *testing.T) {
	l := newFollowed(t, 2)
	for _, want := range []error{nil, errInjected} {
		f := Follower{Read: l.read, Yield: func(*Shared) (bool, error) { return false, want }}
		more, err := f.CatchUp(t.Context(), l.windows[0])
		expect(t, "more", more, false)
		expect(t, "error", err, want)
	}
	f := Follower{Read: func(context.Context, store.LogQuery) (store.LogPage, error) { return store.LogPage{}, errInjected }}
	_, err := f.CatchUp(t.Context(), l.windows[0])
	expect(t, "error of the read", err, errInjected)
}

// The log grows in bursts, and the follower misses windows, which forget their older entries.
func TestFollowerYieldsEachEntryOnce(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			l := newFollowed(t, 0)
			f := l.follow(nil)
			for range 30 {
				l.grow(random.IntN(1 << random.IntN(10)))
				l.advance()
				l.grow(random.IntN(2))
				pass(time.Duration(random.IntN(2000)) * time.Millisecond)
				if random.IntN(3) == 0 {
					f.catchUp()
				}
			}
			l.advance()
			f.catchUp()
			expectList(t, fmt.Sprint("yielded with seed ", seed), f.yielded, dataOf(l.log)...)
			pass(2 * windowTime)
			l.advance()
			expect(t, "entries in the window of an idle log", len(l.tail.window.entries), 0)
		})
	}
}

func TestSlowFollowerGetsNoDeletedEntry(t *testing.T) {
	for name, stored := range map[string]int{"from a page": 3, "from the window": 0} {
		synctest.Test(t, func(t *testing.T) {
			l := newFollowed(t, stored)
			f := l.follow(func(f *Follower) {
				yield := f.Yield
				f.Yield = func(e *Shared) (bool, error) {
					if string(e.Data) == "1" {
						l.delete(1)
					}
					<-time.After(time.Minute)
					return yield(e)
				}
			})
			l.grow(3 - stored)
			l.advance()
			f.catchUp()
			if want := []string{"1", "3", "-2"}; !slices.Equal(f.yielded, want) {
				t.Errorf("%s: got %q, want %q", name, f.yielded, want)
			}
		})
	}
}

// extend offers the tail the last n entries.
func (l *followed) extend(n int) bool {
	w, ok := l.tail.Extend(l.log[len(l.log)-n:], time.Now())
	if w != nil {
		l.windows = append(l.windows, w)
	}
	return ok
}

func TestExtendNeedsNoReadAndRepeatsNothing(t *testing.T) {
	l := newFollowed(t, 1)
	f := l.follow(nil)
	l.grow(1)
	l.advance() // sees the commit before its notice arrives
	l.reads = 0
	expect(t, "extended by a known entry", l.extend(1), true)
	l.grow(2)
	_, late := l.tail.Extend(l.log[len(l.log)-2:], time.Now().Add(-maxAge))
	expect(t, "extended by a delayed notice", late, false)
	expect(t, "extended", l.extend(2), true)
	f.catchUp()
	expectList(t, "yielded", f.yielded, dataOf(l.log)...)
	expect(t, "reads", l.reads, 0)
}

func TestExtendLeavesNoGapAndRevivesNothing(t *testing.T) {
	l := newFollowed(t, 1)
	l.grow(followPage + 2)
	_, _, err := l.tail.Advance(t.Context())
	must(t, err)
	expect(t, "extended while behind", l.extend(1), false)
	l.advance()
	l.absent = true
	l.advance()
	expect(t, "extended after a deletion", l.extend(1), false)
}
