// SPDX-License-Identifier: Apache-2.0

package calltrail

import (
	"bytes"
	"context"
	"encoding/hex"
	"os"
	"strings"
	"testing"
	"time"
)

func resumeUnsaved(stored []byte) *Attempt {
	return Resume(stored, time.Hour, func(context.Context, []byte) error { return nil })
}

// The sample is the trail of a job in its second round, after a crash and then a failure.
func TestStoredOutcomes(t *testing.T) {
	a := resumeUnsaved(nil)
	a.Use()
	a.EndRound()
	a = resumeUnsaved(resumeUnsaved(a.Close()).Open(time.Unix(1e9, 0)))
	a.Keep("cursor", Replay)
	a.Keep("declined", Probe)
	a.Ask("poll", Reopen)
	a.Remember("read", []byte("vthe reply"))
	text, err := os.ReadFile("testdata/outcomes.hex")
	if err != nil {
		t.Fatal(err)
	}
	sample, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if stored := a.Close(); err != nil || !bytes.Equal(stored, sample) {
		t.Fatalf("the trail is stored as %x, %v", stored, err)
	}
	next := resumeUnsaved(sample)
	if next.Epoch() != 1 || next.Round() != 1 || string(next.Read("read")) != "vthe reply" {
		t.Errorf("got the epoch %d, the round %d and the reply %q", next.Epoch(), next.Round(), next.Read("read"))
	}
	for id, want := range map[string]Repeat{"cursor": Replay, "declined": Replay, "poll": Reopen, "other": Replay} {
		if got := next.Repeat(id, false); got != want {
			t.Errorf("%s: got %d, want %d", id, got, want)
		}
	}
	if got := resumeUnsaved(next.Close()).Repeat("poll", false); got != Replay {
		t.Errorf("the attempt after the next: got %d, want a replay", got)
	}
}

func FuzzOutcomes(f *testing.F) {
	f.Add([]byte{0, readsHash, 1}, []byte("v"))
	f.Fuzz(func(t *testing.T, stored, outcome []byte) {
		a := resumeUnsaved(stored)
		a.Remember("read", outcome)
		if want := a.Read("read"); len(want) > 0 && !bytes.Equal(resumeUnsaved(a.Close()).Read("read"), want) {
			t.Errorf("the reply %q is lost", want)
		}
	})
}
