// SPDX-License-Identifier: Apache-2.0

package roster

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
)

// All nodes call Sync at about the same time, with equal results. Only one of them sends its edits to the writer:
//
//  1. Each reserves the keys that it would change, by their digest. The writer answers the first at once.
//  2. That node sends its edits. The writer answers the other reservations when all nodes have applied them.
//  3. Each node omits the edits that it finds applied, which is all of them unless its result differs.
//
// A reservation only saves work. Whatever its outcome, the edits that remain are checked for conflicts.

// maxReservation bounds the wait for edits whose sender may have died.
const maxReservation = 30 * time.Second

// digest identifies the keys of a list of edits. It omits the arguments, because equal ones can have several encodings.
type digest string

// digestOf sorts edits.
func digestOf(edits []edit) digest {
	slices.SortFunc(edits, func(a, b edit) int { return strings.Compare(a.Key, b.Key) })
	hash := sha256.New()
	for _, e := range edits {
		fmt.Fprintf(hash, "%d:%s", len(e.Key), e.Key)
	}
	return digest(fmt.Sprintf("%x", hash.Sum(nil)))
}

// reservation is edits that a node is about to send.
type reservation struct {
	expires time.Time
	waiting []waitingSync
}

// waitingSync is a later reservation of the same keys.
type waitingSync struct {
	*write           // without changes
	until  time.Time // half of its time, so that it can still send its own edits
}

// reserve handles the call of step 1.
func (a *agent) reserve(d digest, self *banyan.Self) {
	now := time.Now()
	w := &write{reply: banyan.Defer[[]string](self)}
	w.deadline, _ = self.Deadline()
	until := now.Add(min(w.deadline.Sub(now)/2, maxReservation))
	if r := a.reservations[d]; r != nil {
		r.waiting = append(r.waiting, waitingSync{w, until})
		return
	}
	a.reservations[d] = &reservation{expires: now.Add(maxReservation)}
	a.answerAfterWrites(w) // one of them may have these edits
}

// endReservation follows the write of step 2.
func (a *agent) endReservation(d digest) {
	if r := a.reservations[d]; r != nil {
		delete(a.reservations, d)
		for _, w := range r.waiting {
			a.answerAfterWrites(w.write)
		}
	}
}

// answerAfterWrites answers a write without changes once all nodes have applied the earlier ones.
func (a *agent) answerAfterWrites(w *write) {
	if len(a.writes) == 0 {
		_ = w.reply.Reply(nil) // the caller may have given up
		return
	}
	w.round = a.writes[len(a.writes)-1].round
	a.writes = append(a.writes, w)
}

func (a *agent) expireReservations(now time.Time) {
	for d, r := range a.reservations {
		if now.After(r.expires) {
			a.endReservation(d)
			continue
		}
		r.waiting = slices.DeleteFunc(r.waiting, func(w waitingSync) bool {
			expired := now.After(w.until)
			if expired {
				a.answerAfterWrites(w.write)
			}
			return expired
		})
	}
}
