// SPDX-License-Identifier: Apache-2.0

package place

import (
	"sync"

	"github.com/banyan-go/banyan/place/internal/store"
)

// turnWork is what the open turn has done, apart from changing the state and the reminders. Only that turn uses it.
type turnWork struct {
	a *activation

	changes   store.Changes // that have not been staged
	posts     []rankedPost  // among the changes
	timers    timerChanges
	itemsSize int  // of the posts, jobs, log entries and statements among them
	castsSize int  // of the casts that are held
	due       int  // posts and jobs among the changes that are not delayed
	numbered  int  // log entries among the changes that have their numbers
	ownWork   bool // an item among the changes needs the process to be stored, or an anchor
	deletes   bool // it has called Delete
	reserves  bool // it may have set commitState.reserved

	storedCasts openCasts // among activation.pending

	writingCall string // its type, if it is a user's call and not read-only
	userCall    string // its type, if it is a user's call
	readStamp   string // its stamp, if it is a user's call and read-only
	attempt     int    // at its post or reminder
	turnID      string // "" until TurnID needs one
	refused     error  // a post, job or reminder failed, so the turn must
	atomic      bool   // it rolls back on an error, also with Saved
	handedOff   bool   // it handles a handoff, whose post is sent again if it fails
	absent      bool   // its message was not handled, because the entity does not exist
	written     bool   // a handler that may write has returned, and a Behaviour may run further ones
	restart     bool   // its handler panicked, so unsaved fields may be inconsistent
	// These are for activation_accept.go.
	accepted     bool // its changes have been, and no handler has run since
	replyRefused bool // its caller has been told that they cannot be saved
	// staysDirty says that the turn has failed temporarily. It saves only changes of its own, because the error of a
	// turn with an effect is stored, and a retry would get it again.
	staysDirty bool

	before      []byte        // the fingerprint before a read-only turn on a strict node
	afterCommit commitWatcher // or nil
	causes      []*cause      // of its posts and reminders; a Behaviour may handle several
}

var turnWorks = sync.Pool{New: func() any { return new(turnWork) }}

// work returns the work of the open turn. It is valid until that ends.
func (a *activation) work() *turnWork {
	if a.turnWork == nil {
		a.turnWork = turnWorks.Get().(*turnWork)
		a.turnWork.a = a
	}
	return a.turnWork
}

// releaseWork is called when a turn has ended, so that an idle process has none.
func (t *turnState) releaseWork() {
	if w := t.turnWork; w != nil {
		t.turnWork = nil
		*w = turnWork{}
		turnWorks.Put(w)
	}
}

// attemptNumber may be called on nil.
func (w *turnWork) attemptNumber() int {
	if w == nil {
		return 0
	}
	return w.attempt
}

// takeChanges returns the changes, and forgets them.
func (w *turnWork) takeChanges() store.Changes {
	w.rankPosts()
	changes := w.changes
	w.changes = store.Changes{}
	w.itemsSize, w.due, w.numbered = 0, 0, 0
	w.ownWork = false
	w.storedCasts = openCasts{}
	return changes
}

// fits reports whether the turn has capacity for an item of that size.
func (w *turnWork) fits(size int) bool { return w.itemsSize+size <= maxTurnItems }

// addItems adds rows of the outbox, which have that size together.
func (w *turnWork) addItems(size int, items ...store.Queued) {
	w.changes.Items = append(w.changes.Items, items...)
	w.itemsSize += size
}

func (w *turnWork) addReceipts(receipts ...store.Receipt) {
	w.changes.Receipts = append(w.changes.Receipts, receipts...)
}
