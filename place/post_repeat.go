// SPDX-License-Identifier: Apache-2.0

package place

import (
	"fmt"
	"strconv"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// The restore of a key undoes its turns, and some then happen again: those of calls with a key, of nested calls, of
// reminders, and of the posts of any of these. Their posts must take effect again at a receiver that was restored too,
// and at no other. The inbox cannot tell, because the second copy has a new number.
//
//  1. Such a turn marks its posts and jobs with a store.Repeat. A job passes the mark on to its posts and its result.
//  2. The receiver commits a receipt with each marked post. Its own restore sets that aside, like those of calls.
//  3. Both copies have the same id and instance: see keepUndoneLineage. The receiver drops a post whose receipt is from
//     the other side of a restore of the sender.
//
// The receiver reads the receipt only if the sender has been restored, or the post can be overtaken. The posts of a
// call without a key have no mark, and cost nothing. For an entity's posts to itself, see isSecondCopy.

// contentDigestSize is the length of store.Repeat.Content.
const contentDigestSize = 8

func isBuiltinKind(name string) bool { return name == deskKind || name == runKind }

// repeatMark returns the mark for a post or job of the open turn. content is the result of contentOf for a post.
func (c *cause) repeatMark(item *store.Item, content string) store.Repeat {
	if c.unrepeatable || c.call != nil && c.call.sort == stampNumbered {
		return store.Repeat{}
	}
	if c.a.kind == nil || isBuiltinKind(c.a.d.name) { // it cannot be restored by key
		return store.Repeat{}
	}
	lifetime := max(time.Until(c.until), c.workTTL) + clockSkew
	mark := store.Repeat{
		Until:     max(storedTime(c.a.clock().Now().Add(lifetime)), c.repeatsUntil),
		Restored:  c.a.record.Restored,
		Unordered: item.Due != 0 || item.To == "",
	}
	if content != "" {
		mark.Content = digestOf(content)[:contentDigestSize]
	}
	return mark
}

// inheritRepeat is for the cause of a post. Its turn happens again only if the post comes again.
func (c *cause) inheritRepeat(m postCall) {
	c.repeatsUntil = store.ParseRepeat(m.Repeat).Until
	c.unrepeatable = c.repeatsUntil == 0 && !m.Reminder
}

// checkRepeat reports whether a post has taken effect as that of an undone turn, or of the repeat of one. If not, it
// returns the receipts that the turn must commit. The error is errDiverged if that post had another message.
func (l *callLedger) checkRepeat(m postCall) (second bool, receipts []store.Receipt, _ error) {
	if m.Own {
		return l.isSecondCopy(m.ID)
	}
	mark := store.ParseRepeat(m.Repeat)
	if mark.Until == 0 {
		return false, nil, nil
	}
	receipt := store.Receipt{
		ID:      fmt.Sprintf("%c%x", store.HandledPrefix, digestOf(m.ID, m.Instance)),
		Expires: mark.Until,
		Outcome: append([]byte{outcomeUnknown}, m.Repeat...),
	}
	overtakable := mark.Unordered || m.Cast && l.a.machine != nil // later casts pass one that is postponed
	if mark.Restored == 0 && !overtakable {
		return false, []store.Receipt{receipt}, nil
	}
	found, err := l.findReceipt(receipt.ID, &stamp{})
	if err != nil {
		return false, nil, err
	}
	if found.Outcome == nil {
		return false, []store.Receipt{receipt}, nil
	}
	first := store.ParseRepeat(found.Outcome[1:])
	switch {
	case first.Restored == mark.Restored: // no restore has come between, as with the runs of a postponed message
		return false, []store.Receipt{receipt}, nil
	case first.Content != mark.Content:
		return false, nil, errDiverged
	}
	return true, nil, nil
}

// markPost passes the mark of a job on to a post that it sends, and returns the rows for that post. The job of a
// repeated turn gets rows of its own, because only the receiver knows whether the first post has been undone.
func (s *sentRows) markPost(post *store.Item) *sentRows {
	if s == nil || s.scope.run == nil || s.scope.run.repeat.Until == 0 || s.byPosition == nil {
		return s
	}
	if isBuiltinKind(post.To) || post.AwaitedBy != "" { // no restore undoes it, and its report names its instance
		return s
	}
	run := s.scope.run
	mark := run.repeat
	mark.Until = max(mark.Until, s.byContent.Expires)
	post.Repeat = mark.Encode()
	post.Instance = deriveID(run.sends)[:instanceLength]
	if mark.Restored == 0 {
		return s
	}
	own, position := *s, *s.byPosition
	restored := strconv.FormatInt(mark.Restored, 10)
	own.byContent.ID = deriveID(own.byContent.ID, restored)
	position.ID = deriveID(position.ID, restored)
	own.byPosition = &position
	return &own
}
