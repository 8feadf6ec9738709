// SPDX-License-Identifier: Apache-2.0

package place

import (
	"errors"

	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place/internal/store"
)

var (
	// ErrNowhere is returned when no reachable node runs the destination process. The error of a call or cast also
	// matches [banyan.ErrNotDelivered], so the message is safe to send again.
	ErrNowhere = ops.ErrNowhere
	// ErrNotStarted is returned when a node has not called [Start], or was started without the declaration that an
	// operation needs. Pass the declaration to service.Main or Start.
	ErrNotStarted = ops.ErrNotStarted
	// ErrNoChild is returned when a [Tree] has no child with the given name.
	ErrNoChild = errors.New("no such child")
	// ErrNoSender is returned by [Reply] in a job that no entity or singleton has added. A job that is added both with
	// and without a sender can ignore it.
	ErrNoSender = errors.New("the job has no sender")
	// ErrStale is returned when another node has taken over a process, or may have, so that the former holder's
	// fencing token is no longer valid. The former holder must stop its work.
	ErrStale = store.ErrStale
	// ErrNotSaved is returned when a move, stop or drain completed but lost changes to a state: either changes to a
	// [SavedEvery] or [SavedOnMove] state, or changes made by Terminate. This happens when the final save keeps
	// failing, or the last turn is interrupted.
	ErrNotSaved = errors.New("its latest changes were not saved")
	// ErrStateTooLarge is returned when a turn's state, reminders and changed [Map] elements do not fit into one
	// commit of about 4 MiB. Nothing from the turn is saved, and retrying does not help. It is also returned when a
	// post, job argument, log entry or workflow value exceeds its own size limit.
	ErrStateTooLarge = codec.ErrTooLarge
	// ErrKeyReused is returned when a call's [Once] key was already used with a different message, and when work that
	// runs again sends an entity a different message in place of an earlier one.
	ErrKeyReused = errors.New("the idempotency key was used for another message")
	// ErrInvalidKey is returned when a call's [Once] key is longer than 255 bytes, and when service.Once
	// finds a malformed or repeated Idempotency-Key header.
	ErrInvalidKey = errors.New("invalid idempotency key")
	// ErrInvalidEntityKey is returned when an entity key is empty, is not valid UTF-8, or exceeds 200 bytes.
	ErrInvalidEntityKey = ops.ErrInvalidEntityKey
	// ErrOutboxFull is returned when a post or job cannot be added because too many earlier ones are pending. Try
	// again later.
	ErrOutboxFull = errors.New("the outbox is full")
	// ErrOverloaded is returned when an entity or singleton rejects a call because it could not answer before the
	// call's deadline. The error also matches [banyan.ErrNotDelivered]: the call had no effect. Try again later.
	ErrOverloaded = errors.New("the process is overloaded")
	// ErrIndexIncomplete is returned when an index is queried while it is being built, or while a node that does
	// not declare it holds shards of the kind. A turn that takes a value of a [Unique] index at such a time fails
	// with it too. The error's text reports the progress.
	ErrIndexIncomplete = errors.New("the index is not complete yet")
	// ErrTaken is returned when a turn takes a value of a [Unique] index that another entity holds.
	ErrTaken = errors.New("the value is taken")
	// ErrInvalidPage is returned when the cursor or limit for a page of a log or index is invalid.
	ErrInvalidPage = errors.New("invalid page")
	// ErrNoEntry is returned when a cursor refers to a log entry that has been deleted or has expired.
	ErrNoEntry = errors.New("no such entry")
	// ErrNoEntity is returned when a call's message has an IfExists method that returns true, and no state is
	// stored for the key. See [Entities].
	ErrNoEntity = errors.New("no such entity")
	// ErrChanged is returned by [Remote.Set] when the stored state does not have the expected version.
	ErrChanged = errors.New("the stored state is not the expected one")
	// ErrInvalidState is returned by [Remote.Set] when the JSON is not a valid state of the kind, and by
	// [Remote.Restore] when the running build cannot read the state in the backup.
	ErrInvalidState = errors.New("invalid state")
	// ErrProtected is returned when an operation on one of Banyan's built-in kinds would break jobs or workflows.
	// The error's text names the command to use instead.
	ErrProtected = ops.ErrProtected
	// ErrNoDeadLetter is returned when no [DeadLetter] has the given ID, for example because it has already been
	// retried or discarded.
	ErrNoDeadLetter = ops.ErrNoDeadLetter
)
