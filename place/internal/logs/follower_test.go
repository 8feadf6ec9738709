// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/banyan-go/banyan/place/internal/store"
)

// followed is the log of one key in memory, with a follower.
type followed struct {
	Follower
	log     []store.LogEntry
	reads   int
	yielded []string
}

func follow(n int) *followed {
	f := &followed{}
	f.Read = f.read
	f.Yield = f.yield
	f.grow(n)
	return f
}

func (f *followed) grow(n int) {
	for range n {
		number := uint64(len(f.log) + 1)
		f.log = append(f.log, store.LogEntry{Seq: store.NewSeq(1, number), Data: fmt.Append(nil, number)})
	}
}

func (f *followed) tail() store.LogPage {
	first := max(len(f.log)-TailSize, 0)
	return store.LogPage{Entries: f.log[first:], More: first > 0}
}

func (f *followed) read(q store.LogQuery) (store.LogPage, error) {
	f.reads++
	rest := slices.DeleteFunc(slices.Clone(f.log), func(e store.LogEntry) bool { return e.Seq <= q.From })
	n := min(len(rest), q.Limit)
	return store.LogPage{Entries: rest[:n], More: n < len(rest)}, nil
}

func (f *followed) yield(e store.LogEntry) (bool, error) {
	f.yielded = append(f.yielded, string(e.Data))
	return true, nil
}

func (f *followed) catchUp(t *testing.T, tail store.LogPage) {
	t.Helper()
	more, err := f.CatchUp(tail)
	must(t, err)
	expect(t, "more", more, true)
}

func TestFollowerReadsOnlyWhenBehindTail(t *testing.T) {
	for _, c := range []struct {
		name               string
		length, had, reads int
	}{
		{"empty log", 0, 0, 0},
		{"the tail is the whole log", TailSize, 0, 0},
		{"at the first entry of the tail", 100, 100 - TailSize + 1, 0},
		{"at the end", 100, 100, 0},
		{"one entry before the tail is missing", 100, 100 - TailSize - 1, 1},
		{"a page reaches the tail", 8*TailSize + 1, 0, 1},
		{"several pages behind", 20 * TailSize, 0, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := follow(c.length)
			if c.had > 0 {
				f.Query.From = f.log[c.had-1].Seq
			}
			f.catchUp(t, f.tail())
			expectList(t, "yielded", f.yielded, dataOf(f.log[c.had:])...)
			expect(t, "reads", f.reads, c.reads)
		})
	}
}

func TestFollowerStopsWithYield(t *testing.T) {
	for _, length := range []int{TailSize, 10 * TailSize} {
		for _, want := range []error{nil, errInjected} {
			f := follow(length)
			f.Yield = func(e store.LogEntry) (bool, error) {
				f.yielded = append(f.yielded, string(e.Data))
				return false, want
			}
			more, err := f.CatchUp(f.tail())
			expect(t, "more", more, false)
			expect(t, "error", err, want)
			expectList(t, "yielded", f.yielded, "1")
		}
	}
}

func TestFollowerDoesNotSkipToTailAfterFailedRead(t *testing.T) {
	f := follow(2 * TailSize)
	f.Read = func(store.LogQuery) (store.LogPage, error) { return store.LogPage{}, errInjected }
	more, err := f.CatchUp(f.tail())
	expect(t, "more", more, false)
	expect(t, "error", err, errInjected)
	expectList(t, "yielded", f.yielded)
}

func TestFollowerStopsReadingLogThatWasDeleted(t *testing.T) {
	f := follow(2 * TailSize)
	tail := f.tail()
	f.log = nil
	f.catchUp(t, tail)
	expect(t, "reads", f.reads, 1)
	expectList(t, "yielded", f.yielded, dataOf(tail.Entries)...)
}

// The log grows in bursts, and a tail may be older than the pages that the follower has read.
func TestFollowerYieldsEachEntryOnce(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		f := follow(0)
		var tails []store.LogPage
		for range 20 {
			f.grow(random.IntN(1 << random.IntN(10)))
			tails = append(tails, f.tail())
			f.catchUp(t, tails[max(len(tails)-1-random.IntN(3), 0)])
		}
		f.catchUp(t, f.tail())
		expectList(t, fmt.Sprint("yielded with seed ", seed), f.yielded, dataOf(f.log)...)
	}
}
