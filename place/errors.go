// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/place/internal/store"
)

var (
	// ErrNowhere: no node runs the process, or none can be reached that does. It comes with banyan.ErrNotDelivered:
	// sent again, the message is not handled twice.
	ErrNowhere = errors.New("it runs nowhere at the moment")
	// ErrNotStarted: this node takes no part in the placement of the process. Give it to Start.
	ErrNotStarted = errors.New("place.Start was not called for it on this node")
	// ErrNoChild: the tree is declared without it.
	ErrNoChild = errors.New("no such child")
	// ErrStale: another node has the place by now, or may have it. Whoever gets this must not go on.
	ErrStale = store.ErrStale
	// ErrNotSaved is returned by a move, a stop or a drain that took place, but lost changes to a state with
	// [SavedEvery] or [SavedOnMove], or those of Terminate: the last save kept failing, or the last turn was cut short.
	ErrNotSaved = errors.New("its latest changes were not saved")
	// ErrStateTooLarge is the error of a turn whose state, reminders and changed elements of a [Map] do not fit into
	// one commit of about 4 MiB. Nothing of the turn is saved, and repeating it does not help. The error of
	// a post, job argument, log entry or workflow value that exceeds its own limit matches it too.
	ErrStateTooLarge = codec.ErrTooLarge
	// ErrKeyReused is the error of a call whose key of [Once] was first used with another message.
	ErrKeyReused = errors.New("the idempotency key was used for another message")
	// ErrInvalidKey is the error of a call whose key of [Once] is too long.
	ErrInvalidKey = errors.New("invalid idempotency key")
	// ErrInvalidEntityKey is returned for a key of an entity that is empty, is not UTF-8, or exceeds 200 bytes.
	ErrInvalidEntityKey = errors.New("invalid key")
	// ErrOutboxFull is the error of a post or a job while too many earlier ones are waiting. Try again later.
	ErrOutboxFull = errors.New("the outbox is full")
	// ErrOverloaded is the error of a call that an entity or singleton refuses because it could not answer before the
	// deadline. It comes with banyan.ErrNotDelivered: the call had no effect. Try again later.
	ErrOverloaded = errors.New("the process is overloaded")
	// ErrIndexIncomplete is the error of a query while its [Index] is being built, or while a node that does not
	// declare it has shards of the kind. A turn that takes a value of a [Unique] index fails with it, too. Its text
	// has the progress.
	ErrIndexIncomplete = errors.New("the index is not complete yet")
	// ErrTaken is the error of a turn that takes a value of a [Unique] index which another entity has.
	ErrTaken = errors.New("the value is taken")
	// ErrInvalidPage is returned for a page of a log or an index whose cursor or limit is invalid.
	ErrInvalidPage = errors.New("invalid page")
	// ErrNoEntry is returned for the cursor of a log entry that has been deleted or has expired.
	ErrNoEntry = errors.New("no such entry")
	// ErrNoEntity is the error of a call whose message is only for an entity that exists: see [Entities].
	ErrNoEntity = errors.New("no such entity")
	// ErrChanged is returned by [Remote.Set] if the entity does not have the expected version.
	ErrChanged = errors.New("the stored state is not the expected one")
	// ErrInvalidState is returned by [Remote.Set] for JSON that does not fit the type of the state.
	ErrInvalidState = errors.New("invalid state")
	// ErrProtected is returned for a command on one of Banyan's own kinds that would break jobs or workflows. Its text
	// names the command to use instead.
	ErrProtected = errors.New("refused")
	// ErrNoDeadLetter is returned for the id of a dead letter that does not exist, or no longer does.
	ErrNoDeadLetter = store.ErrNoLetter
)
