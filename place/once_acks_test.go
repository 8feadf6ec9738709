// SPDX-License-Identifier: Apache-2.0

package place

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

func TestRecordDropsAcknowledgedReplies(t *testing.T) {
	var calls store.Calls
	acked := new(ackedCalls)
	const silent = 7
	for id := uint64(1); id <= 100; id++ {
		calls = calls.With(store.Caller{ID: id, Window: store.Window{Floor: 5}, Expires: math.MaxInt64}, store.Reply{Seq: 5, Outcome: []byte("ok")}, 0, acked.has)
		next, err := parseStamp((&stamp{sort: stampNumbered, caller: id, seq: 9, window: store.Window{Floor: 9}, acks: []uint64{5, 2, 8}}).encode())
		if err != nil {
			t.Fatal(err)
		}
		if id != silent {
			acked.add(next.caller, next.acks)
		}
	}
	if outcome, _ := calls.Find(silent, 5); len(calls) != 2 || string(outcome) != "ok" {
		t.Errorf("the record has %+v, want the last caller and the one that has not acknowledged", calls)
	}
}

// A late attempt at an abandoned call is recognized only by the window that is stored with a later reply.
func TestNoAcknowledgementWhileAnAttemptMayArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c caller
		call := func(stray time.Duration) bool {
			seq, _ := c.lanes[0].begin(&c)
			return c.lanes[0].end(seq, stray)
		}
		if !call(0) || call(time.Minute) || call(0) {
			t.Error("want only the call before the abandoned one acknowledged")
		}
		<-time.After(time.Minute + 1)
		if !call(0) {
			t.Error("no acknowledgement after the abandoned call has expired")
		}
	})
}
