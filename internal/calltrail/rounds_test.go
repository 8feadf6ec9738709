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

// The sample is the trail of a job in its second round, which a crash has cut off.
func TestStoredRounds(t *testing.T) {
	a := resumeUnsaved(nil)
	a.Use()
	a.EndRound()
	text, err := os.ReadFile("testdata/rounds.hex")
	if err != nil {
		t.Fatal(err)
	}
	sample, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if stored := resumeUnsaved(a.Close()).Open(time.Unix(1e9, 0)); err != nil || !bytes.Equal(stored, sample) {
		t.Fatalf("the trail is stored as %x, %v", stored, err)
	}
	next := resumeUnsaved(sample)
	next.EndRound()
	if next.Epoch() != 2 || next.Round() != 2 {
		t.Errorf("got the epoch %d and the round %d, want 2 and 2", next.Epoch(), next.Round())
	}
}
