// SPDX-License-Identifier: Apache-2.0

package addlog

import (
	"encoding/hex"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/retry"
)

var (
	failure = retry.Setback{Text: "no"}
	wait    = retry.Setback{Text: "offline", After: time.Second, Blocked: true}
	poll    = retry.Setback{After: time.Second, Asked: true}
)

// attempt sends messages such as "a1", whose sort is their letter. Another build appends "+". Those of sort k are
// Declared. It returns those that were not skipped.
func attempt(stored []byte, messages string) (a *Attempt, sent []string) {
	a = Resume(stored)
	for m := range strings.FieldsSeq(messages) {
		_ = a.Add(m[:1], m, func() error { // it returns nil
			sent = append(sent, m)
			a.Sent(Message{Series: m[:1], Digest: m, Shape: m[len(strings.TrimRight(m, "+")):], Declared: m[0] == 'k'})
			return nil
		})
	}
	return a, sent
}

func logOf(stored []byte, messages string) []byte {
	a, _ := attempt(stored, messages)
	if next, _ := a.End(failure); next != nil {
		return next
	}
	return stored
}

// addedByRelease returns the log after 116a1a9d has added the messages that it does not list.
func addedByRelease(stored []byte, messages string) (next []byte, sent []string) {
	next = slices.Clone(stored)
	if len(next) == 0 {
		next = []byte{version}
	}
	pending := counts{}
	for b := range slices.Chunk(next[1:], entrySize) {
		pending[entry(b)]++
	}
	for m := range strings.FieldsSeq(messages) {
		if e := entryOf(m[:1], m); !pending.take(e) {
			next, sent = append(next, e[:]...), append(sent, m)
		}
	}
	return next, sent
}

func TestEachBuildSkipsWhatTheOtherHasAdded(t *testing.T) {
	stored, _ := addedByRelease(nil, "a1 a1")
	if _, sent := attempt(stored, "a1 a1 a1 b1"); !slices.Equal(sent, []string{"a1", "b1"}) {
		t.Errorf("this build has sent %q, want the third and the fourth", sent)
	}
	stored, sent := addedByRelease(logOf(stored, "a1 a1 a1 b1"), "a1 a1 a1 b1 c1")
	if !slices.Equal(sent, []string{"c1"}) {
		t.Errorf("116a1a9d has sent %q, want the last", sent)
	}
	if _, sent := attempt(stored, "a1 a1 a1 b1 c1"); !slices.Equal(sent, []string{"a1", "b1"}) {
		t.Errorf("this build has sent %q, want those that have receipts", sent)
	}
}

func TestResumed(t *testing.T) {
	for _, c := range []struct {
		first, retry string
		want         bool
	}{
		{"a1 b1", "a1 b1 c1", false},
		{"a1 b1 c1", "d1 c1 b1 a1", false}, // a map
		{"a1 b1 z1", "z1", false},          // it finds its items done
		{"z1 a1 b1", "z1 c1", false},
		{"a1 a2", "a2 a3", false},
		{"a1 a2 b1", "a1+ a2+ b1", false}, // a deploy has added a field
		{"a1 b1", "c1 b1", false},         // it has found a done, and goes on in the order of a map
		{"a1 a1 b1", "c1", false},         // nothing was taken for a repeat
		{"z1 a1 z1", "z1 z1", false},
		{"a1 a1", "c1 a1 a1 a1", false},
		{"k1 k1 k1", "k1", false},
		{"a1 k1 b1 k1", "c1 k1 d1 k1", false},
		{"a1 z1", "c1 z1 d1 z1", true},
		{"k1 z1 k2 z1", "k3 z1 k4 z1", true},
		{"a1 a1 a1", "a1", true},
		{"a1 a1 a1", "a1+", true},
		{"a1 z1 b1 z1", "c1 z1 d1 z1", true}, // a cursor, and a counter
	} {
		if a, _ := attempt(logOf(nil, c.first), c.retry); a.Resumed() != c.want {
			t.Errorf("%q and then %q: got %t", c.first, c.retry, !c.want)
		}
	}
}

func TestWaitThatMultipliesIsAFailure(t *testing.T) {
	full := wait
	full.Full = true
	for _, c := range []struct {
		retry   string
		setback retry.Setback
		waits   bool
	}{
		{"a1", wait, true},
		{"a1 a2", wait, true},
		{"b1", wait, true},
		{"a1+", wait, true},
		{"a2", wait, false},
		{"a2", full, true},
	} {
		a, _ := attempt(logOf(nil, "a1"), c.retry)
		if _, s := a.End(c.setback); s.Waits() != c.waits {
			t.Errorf("%q: got %+v", c.retry, s)
		}
	}
	a, _ := attempt(logOf(nil, "a1"), "a2")
	if _, s := a.End(wait); s.Pause != wait.After {
		t.Errorf("got %+v, want a failure with the pause of the wait", s)
	}
}

func TestNextRoundForgets(t *testing.T) {
	a, _ := attempt(logOf(nil, "a1"), "a1 a2")
	if stored, _ := a.End(poll); len(stored) != 1 {
		t.Errorf("got a log of %d bytes, want an empty one", len(stored))
	}
}

func TestLogIsBounded(t *testing.T) {
	var stored []byte
	for i := range 3 {
		var messages strings.Builder
		for j := range MaxEntries + 1 {
			messages.WriteString(" a" + strconv.Itoa(i<<20+j))
		}
		stored = logOf(stored, messages.String())
	}
	if want := 1 + (2*MaxEntries+3)*entrySize; len(stored) != want {
		t.Errorf("got %d bytes, want %d", len(stored), want)
	}
}

func TestFailedAdditionIsNotListed(t *testing.T) {
	a, refused := Resume(nil), errors.New("refused")
	if err := a.Add("a", "1", func() error { return refused }); err != refused {
		t.Errorf("got %v", err)
	}
	if stored, _ := a.End(wait); stored != nil {
		t.Errorf("got the log %x", stored)
	}
}

func readSample(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	stored, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	return stored
}

func TestStoredForms(t *testing.T) {
	if got := logOf(nil, "a1 b1"); !slices.Equal(got, readSample(t, "marked.hex")) {
		t.Errorf("got %x", got)
	}
	a := Resume(readSample(t, "log.hex"))
	if err := a.Add("a", "b", func() error { return errors.New("it is added again") }); err != nil {
		t.Error(err)
	}
}

func FuzzResume(f *testing.F) {
	f.Add(logOf(nil, "a1 b1"))
	f.Fuzz(func(t *testing.T, stored []byte) {
		next := logOf(stored, "a1 c1")
		if again := logOf(next, "a1 c1"); len(stored) < 1000 && len(again) > len(next) {
			t.Errorf("an equal attempt has made the log grow from %d to %d bytes", len(next), len(again))
		}
	})
}
