// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() {
	banyan.RegisterError("place.gap", ErrGap)
	banyan.RegisterCall[logGapsQuery]("") // it may get fields
}

// ErrGap is returned by [KeyLog.Follow] if an entry or edit after the follower's cursor has expired, or if the entity
// has been deleted. To recover, discard what you have built from the entries, and call Follow again with "" or [Last].
// service.Stream sends the error as an event of type "gap".
var ErrGap = errors.New("the log has a gap")

// afterGap is a cursor that Follow takes for "". An empty id would make a browser fall back on the cursor in its URL.
var afterGap = string(store.NewSeq(0, 0))

type gapError struct{}

func (gapError) Error() string {
	return ErrGap.Error() + `: entries after the cursor have expired, or the entity was deleted: follow again from ""`
}

func (gapError) Unwrap() error { return ErrGap }

// CursorAfterGap is for service.Stream.
func (gapError) CursorAfterGap() string { return afterGap }

// logGapsQuery is a logQuery with Query.Gaps. It is a message of its own so that a member that would ignore the field
// refuses it, and the client asks the next.
type logGapsQuery struct {
	Kind  string
	Query store.LogQuery
}

func (m logGapsQuery) Call(s *remoteServer, self *banyan.Self) (store.LogPage, error) {
	return logQuery{Kind: m.Kind, Query: m.Query}.Call(s, self)
}

func (k clientKind) logWithGaps(ctx context.Context, q store.LogQuery) (store.LogPage, error) {
	return ask(ctx, k.client, logGapsQuery{k.d.name, q}, patience)
}
