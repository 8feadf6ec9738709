// SPDX-License-Identifier: Apache-2.0

package premise

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
)

type memory struct {
	rows   map[string]Row
	edited int
}

func newMemory() *memory { return &memory{rows: map[string]Row{}} }

func (m *memory) Find(_ context.Context, ids ...string) (rows []Row, _ error) {
	for _, id := range ids {
		rows = append(rows, m.rows[id])
	}
	return rows, nil
}

func (m *memory) Edit(_ context.Context, ids []string, edit func(int, Row) Row) error {
	for i, id := range ids {
		m.edited++
		m.rows[id] = edit(i, m.rows[id])
		if m.rows[id].Follower == "" {
			delete(m.rows, id)
		}
	}
	return nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// send makes a call, and returns how it was to be repeated.
func send(t *testing.T, r *Run, to, call string, hasEffect bool) Repeat {
	repeat, err := r.Repeat(t.Context(), to, call)
	must(t, err)
	must(t, r.Before(t.Context(), to, call))
	if hasEffect {
		r.Changed(to, call)
	} else {
		r.Harmless(call)
		r.Unchanged(to, call)
	}
	return repeat
}

// Each run of a fixed program stops at a random call, by a failure or a crash. What any run has built on must never be
// asked again. The rest must be, once a run has got to the end.
func TestRunsStopAnywhere(t *testing.T) {
	type call struct {
		to        string
		hasEffect bool
	}
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		program := make([]call, 1+random.IntN(12))
		for i := range program {
			program[i] = call{fmt.Sprint(random.IntN(3)), random.IntN(4) == 0}
		}
		// required is the weakest Repeat of a call that is safe when the calls before reached have been made.
		required := func(i, reached int) (repeat Repeat) {
			for _, later := range program[min(i+1, reached):reached] {
				if later.hasEffect && later.to == program[i].to {
					return Replay
				} else if later.hasEffect {
					repeat = Probe
				}
			}
			return repeat
		}
		store, reached, crashed := newMemory(), 0, false
		const runs = 6
		for run := range runs {
			r, stop := Begin(store, run == 0, nil), random.IntN(len(program)+1)
			if run >= runs-2 {
				stop = len(program)
			}
			for i, c := range program[:stop] {
				got, want := send(t, r, c.to, fmt.Sprint(i), c.hasEffect), required(i, reached)
				exact := !crashed || run == runs-1
				if !c.hasEffect && (got < want || exact && got != want) {
					t.Fatalf("seed %d, run %d, call %d of %v: got %d, want %d", seed, run, i, program, got, want)
				}
			}
			reached = max(reached, stop)
			if run < runs-2 && random.IntN(3) == 0 {
				crashed = true
			} else {
				must(t, r.Release(t.Context()))
			}
		}
	}
}

func TestReadIsReplayedOnlyBeforeAChange(t *testing.T) {
	store := newMemory()
	for run, want := range []string{"", "balance 0", "balance 0"} {
		r := Begin(store, run == 0, nil)
		before, err := r.Read(t.Context(), "a", "balance", fmt.Append(nil, "balance ", run))
		must(t, err)
		other, err := r.Read(t.Context(), "b", "balance", []byte("other"))
		must(t, err)
		send(t, r, "a", "debit", true)
		after, err := r.Read(t.Context(), "a", "balance", []byte("later"))
		must(t, err)
		send(t, r, "a", "try", false)
		if string(before) != want || other != nil || after != nil {
			t.Errorf("run %d: got %q, %q and %q, want only %q", run, before, other, after, want)
		}
		must(t, r.Release(t.Context()))
	}
}

func TestEditsGrowLinearly(t *testing.T) {
	const calls = 10_000
	store := newMemory()
	r := Begin(store, true, nil)
	for i := range calls {
		send(t, r, "a", fmt.Sprint(i), false)
	}
	must(t, r.Release(t.Context()))
	if limit := 4 * calls; store.edited > limit || len(store.rows) > 0 {
		t.Errorf("got %d edits and %d rows, want at most %d and none", store.edited, len(store.rows), limit)
	}
}

func TestRepliesInMemoryAreBounded(t *testing.T) {
	store, lost := newMemory(), []byte("?")
	read := func(r *Run, to int) []byte {
		earlier, err := r.Read(t.Context(), fmt.Sprint(to), "all", make([]byte, 1<<20))
		must(t, err)
		return earlier
	}
	r := Begin(store, true, lost)
	for to := range 40 {
		read(r, to)
	}
	if r.heldSize > maxHeld {
		t.Errorf("it holds %d bytes", r.heldSize)
	}
	send(t, r, "0", "first", true)
	send(t, r, "39", "last", true)
	r = Begin(store, false, lost)
	if first, last := read(r, 0), read(r, 39); !bytes.Equal(first, lost) || len(last) != 1<<20 {
		t.Errorf("got %d and %d bytes", len(first), len(last))
	}
}

// The first run retries a payment that has timed out. Its repeat in the second run is answered at once.
func TestReadBetweenTriesIsNotReplayed(t *testing.T) {
	store := newMemory()
	for run, tries := range []int{2, 1} {
		r := Begin(store, false, nil)
		for range tries {
			_, err := r.Read(t.Context(), "a", "status", []byte("unpaid"))
			must(t, err)
			send(t, r, "a", "pay", true)
		}
		if earlier, err := r.Read(t.Context(), "a", "status", []byte("paid")); earlier != nil || err != nil {
			t.Errorf("run %d: got %q, %v after the payment", run, earlier, err)
		}
	}
}

func TestReadsAreFoundInAnyOrder(t *testing.T) {
	store := newMemory()
	for run, items := range [][]string{{"x", "y"}, {"y", "x"}} {
		r := Begin(store, run == 0, nil)
		for _, item := range items {
			earlier, err := r.Read(t.Context(), "a", "has "+item, fmt.Append(nil, run))
			if run == 1 && string(earlier) != "0" || err != nil {
				t.Errorf("%s: got %q, %v, want the first reply", item, earlier, err)
			}
			send(t, r, "a", "add "+item, true)
		}
	}
}

func TestConcurrentSendsAreReleased(t *testing.T) {
	store := newMemory()
	r := Begin(store, true, nil)
	send(t, r, "a", "first", false)
	for _, call := range []string{"second", "third"} {
		must(t, r.Before(t.Context(), "a", call))
	}
	r.Harmless("second")
	must(t, r.Release(t.Context()))
	if len(store.rows) == 0 {
		t.Error("the rows are deleted while a send is under way")
	}
	r.Undelivered("third")
	must(t, r.Release(t.Context()))
	if len(store.rows) > 0 {
		t.Errorf("got the rows %v", store.rows)
	}
}
