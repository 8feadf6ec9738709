// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/banyan-go/banyan/place/internal/store"
)

// A rerun may make the calls of a series in another order, because it ranges over a map or uses goroutines. So a call
// that is not the first of its series leaves a second receipt, whose id depends on its message, and which points to its
// position. A repeat at another position follows that, and takes the id of the first attempt.
//
// A call that has changed nothing leaves its position to whichever message comes there next. But the ids of its turn
// derive from that position. If the handler has used them, the position is bound to the message: another one there
// would pass for a repeat at other receivers and systems, while this one would get new ids. After a temporary error, a
// receipt without an outcome holds the position.

// outcomePointer begins the outcome of such a receipt. The position follows.
const outcomePointer = '>'

const firstPosition = "1"

// position returns the end of the id of a derived call.
func (s *stamp) position() string {
	_, position, _ := strings.Cut(s.id, ".")
	return position
}

// at returns the stamp of the same call at another position.
func (s stamp) at(position string) stamp {
	move := func(id string) string {
		prefix, _, _ := strings.Cut(id, ".")
		return prefix + "." + position
	}
	s.id = move(s.id)
	if s.stableID != "" {
		s.stableID = move(s.stableID)
	}
	return s
}

// contentPosition does not depend on the order of calls. It is the position of a distinct call whose own is taken.
func (s *stamp) contentPosition() string { return fmt.Sprintf("%x-%d", s.digest, s.rank) }

// isBound reports whether only a repeat of its message may take the position of a receipt.
func isBound(r store.Receipt) bool { return parseDetail(r.Detail).bound }

func isTaken(r store.Receipt) bool { return r.Outcome != nil || isBound(r) }

// isOwn reports whether a receipt of the series belongs to the call.
func (s *stamp) isOwn(r store.Receipt) bool {
	if !isTaken(r) || !s.matches(fingerprint{r.Digest, r.Detail}) {
		return false
	}
	return s.rank == 0 || cmp.Or(parseDetail(r.Detail).rank, s.rank) == s.rank
}

// findElsewhere is called if taken, the receipt at the position of c, is not its own. It returns the receipt that
// applies to c, and moves c there.
func (l *callLedger) findElsewhere(c *stampedCall, taken store.Receipt) (store.Receipt, error) {
	byContent := c.at(c.contentPosition())
	found, err := l.findReceipt(byContent.receiptID(), &byContent)
	if err != nil {
		return store.Receipt{}, err
	}
	var candidates []string
	if len(found.Outcome) > 0 && found.Outcome[0] == outcomePointer {
		candidates = append(candidates, string(found.Outcome[1:]))
	} else if found.Outcome != nil {
		c.stamp = byContent
		return found, nil
	}
	if c.rank == 1 {
		candidates = append(candidates, firstPosition)
	}
	for _, position := range candidates {
		if position == c.position() {
			continue
		}
		moved := c.at(position)
		found, err = l.receiptOf("", &moved)
		if err != nil || c.isOwn(found) {
			c.stamp = moved
			return found, err
		}
	}
	if c.distinct && taken.Outcome != nil {
		c.stamp = byContent
		return store.Receipt{}, nil
	}
	return taken, nil
}

// pointerTo returns the second receipt of a call, if it needs one.
func pointerTo(s *stamp, r store.Receipt) (_ store.Receipt, needed bool) {
	if s.rank == 0 || s.position() == firstPosition || s.position() == s.contentPosition() {
		return store.Receipt{}, false
	}
	byContent := s.at(s.contentPosition())
	return store.Receipt{ID: byContent.receiptID(), Expires: r.Expires, Outcome: append([]byte{outcomePointer}, s.position()...)}, true
}
