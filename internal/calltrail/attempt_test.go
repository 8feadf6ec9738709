// SPDX-License-Identifier: Apache-2.0

package calltrail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"reflect"
	"testing"
	"time"
)

const day = 24 * time.Hour

var epoch = time.Unix(1_700_000_000, 0)

// work is the row of a job.
type work struct {
	stored []byte
	saves  int
}

func (w *work) resume() *Attempt {
	return Resume(w.stored, Lifetime(Retention), func(_ context.Context, trail []byte) error {
		w.stored = trail
		w.saves++
		return nil
	})
}

func (w *work) fail(a *Attempt) {
	if trail := a.Close(); trail != nil {
		w.stored = trail
	}
}

// TestNoCallIsRepeated runs random attempts against a callee whose receipts expire.
func TestNoCallIsRepeated(t *testing.T) {
	refused, replayed := 0, 0
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		ids := []int{3, 2 * maxCalls}[seed%2]
		var w work
		now := epoch
		receipts := map[int]time.Time{}
		for range 20 {
			a := w.resume()
			for range random.IntN(ids) {
				id := random.IntN(ids)
				lifetime := a.Lifetime()
				if id == 0 {
					lifetime = day
				}
				end, err := a.Call(t.Context(), fmt.Sprint(id), now, lifetime)
				if err != nil {
					refused++
					continue
				}
				if expires, made := receipts[id]; made && now.After(expires) {
					t.Fatalf("seed %d: call %d is repeated without its receipt", seed, id)
				} else if made {
					replayed++
				}
				delivery := Delivery(random.IntN(3))
				if delivery == Answered || delivery == Unanswered && random.IntN(2) == 0 {
					receipts[id] = now.Add(lifetime - time.Hour) // a renewal may be skipped
				}
				if random.IntN(50) > 0 { // else it outlasts its attempt
					end(delivery)
				}
			}
			if random.IntN(10) > 0 { // else its node crashes
				w.fail(a)
			}
			now = now.Add(time.Duration(random.Int64N(int64(4 * day))))
		}
	}
	if refused == 0 || replayed == 0 {
		t.Errorf("%d calls were refused and %d replayed, want some of each", refused, replayed)
	}
}

func TestPollingJobIsNeverRefused(t *testing.T) {
	const rounds = 365
	var w work
	for round := range rounds {
		a := w.resume()
		for _, id := range []string{"always", fmt.Sprint("a", round), fmt.Sprint("b", round)} {
			end, err := a.Call(t.Context(), id, epoch.Add(time.Duration(round)*day), a.Lifetime())
			if err != nil {
				t.Fatalf("call %s: %v", id, err)
			}
			end(Answered)
		}
		w.fail(a)
		w.stored = NextRound(w.stored)
	}
	if w.saves != rounds || len(w.stored) > 20*maxCalls {
		t.Errorf("got %d saves and %d bytes", w.saves, len(w.stored))
	}
}

func TestCallNeedsStoredTrail(t *testing.T) {
	a := Resume(nil, day, func(context.Context, []byte) error { return io.ErrShortWrite })
	for range 2 {
		if _, err := a.Call(t.Context(), "a", epoch, day); !errors.Is(err, io.ErrShortWrite) {
			t.Errorf("got %v, want the error of Save", err)
		}
	}
}

// The sample has the call "a" until a day after epoch, and others until two days after it. Never change it.
func TestStoredTrail(t *testing.T) {
	sample, err := os.ReadFile("testdata/trail")
	if err != nil {
		t.Fatal(err)
	}
	for id, until := range map[string]time.Duration{"a": day, "b": 2 * day} {
		for after, want := range map[time.Duration]error{until: nil, until + time.Second: ErrTooOld} {
			w := work{stored: sample}
			if _, err := w.resume().Call(t.Context(), id, epoch.Add(after), day); err != want {
				t.Errorf("call %s after %v: got %v, want %v", id, after, err, want)
			}
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(OpenUntil(epoch))
	f.Add([]byte{0, 1, 2, 0x80})
	f.Fuzz(func(t *testing.T, stored []byte) {
		first := decode(stored)
		if second := decode(first.encode()); !reflect.DeepEqual(first, second) {
			t.Errorf("got %v, and then %v", first, second)
		}
	})
}
