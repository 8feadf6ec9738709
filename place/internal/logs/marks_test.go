// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// deleteMarked deletes an entry as a turn does.
func (h *holder) deleteMarked(e store.LogEntry) {
	e.Gone = true
	h.add(e, store.NewEdit(store.Deletion, e, time.Now().UnixMicro()), store.DeletionMark(e, true))
}

func TestMarksAreFewAndGoWithTheirKey(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(10 * time.Second)
		e.consume(k, "sink")
		h := e.start(k, 0)
		for range 3 {
			for _, deleted := range h.add(entries("a", 2*trimPage)...)[:20] {
				h.deleteMarked(deleted)
			}
			h.add(entry("b", "b"))
			pass(20 * time.Second)
			expectList(t, "the feed", h.feed(events), "", "")
		}
		h.deleteKey("a")
		h.deleteKey("b")
		settle()
		expectList(t, "the feed of deleted keys", h.feed(events))
		left, err := h.shard.HasLogs(t.Context())
		must(t, err)
		expect(t, "rows are left", left, false)
	})
}

func TestRetentionWithoutMarksRemovesThem(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		k := e.kind(time.Second)
		marking := e.start(k, 0)
		cursor := marking.add(entry("a", "a"))[0].Seq
		settle()
		expectList(t, "the feed", marking.feed(events), "")

		// A build that knows no marks expires them like entries.
		feed, err := marking.shard.Feed(t.Context(), events, "", 10)
		must(t, err)
		must(t, marking.shard.Drop(t.Context(), feed))
		left, err := marking.shard.HasLogs(t.Context())
		must(t, err)
		expect(t, "rows are left", left, false)

		// Later entries may have expired without a mark, so a gap cannot be ruled out.
		page, err := e.space.Log(t.Context(), store.LogQuery{Log: events, Key: "a", From: cursor, Limit: 1, Gaps: true})
		must(t, err)
		expect(t, "a gap", page.Gap, true)
	})
}

// A turn can read an entry just before retention deletes it, and then commit its replacement.
func TestReplacedEntryExpiresAgain(t *testing.T) {
	withEnv(t, func(t *testing.T, e *env) {
		h := e.start(e.kind(10*time.Second), 0)
		replaced := h.add(entry("a", "a"))[0]
		pass(20 * time.Second)
		h.add(replaced, store.NewEdit(store.Replacement, replaced, time.Now().UnixMicro()))
		pass(20 * time.Second)
		expectList(t, "stored", h.stored(events))
	})
}
