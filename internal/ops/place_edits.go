// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

func init() {
	banyan.RegisterCall[DeleteQuery]("%place.deleteQuery")
	banyan.RegisterCall[reshardQuery]("%place.reshardQuery")
	banyan.RegisterType[ShardCount]("#{}")
}

// EntityAction is an action whose errors may quote a state. The audit trail records only their causes.
func EntityAction(name, object string) audit.Action {
	causes := []error{ErrProtected, ErrInvalidEntityKey, ErrNotStarted, ErrNowhere, banyan.ErrTimeout, context.DeadlineExceeded}
	return audit.Action{Name: name, Object: object, Causes: causes}
}

// Delete is place.Remote.Delete.
func (p Place) Delete(ctx context.Context, kind, key string) error {
	_, err := askPlace[int](ctx, p, DeleteQuery{Kind: kind, Key: key})
	return err
}

// Prune is place.Remote.Prune.
func (p Place) Prune(ctx context.Context, kind string) (int, error) {
	q := DeleteQuery{Kind: kind, Prune: true}
	if deadline, ok := ctx.Deadline(); ok {
		q.Within = time.Until(deadline)
	}
	return askPlace[int](ctx, p, q)
}

// DeleteQuery is the request of Place.Delete and Place.Prune. The journal of a turn stores its name and fingerprint.
type DeleteQuery struct {
	Kind, Key string
	Prune     bool
	Within    time.Duration // the timeout of a prune
}

// Call implements banyan.Query.
func (q DeleteQuery) Call(b PlaceBackend, self *banyan.Self) (int, error) { return b.Delete(self, q) }

// Audit describes the request for the audit trail.
func (q DeleteQuery) Audit() audit.Action {
	if q.Prune {
		return EntityAction("entity prune", q.Kind)
	}
	return EntityAction("entity delete", q.Kind+"/"+q.Key)
}

// ShardCount is place.ShardCount, which documents the fields.
type ShardCount struct {
	Now, Target int
	Failure     string
}

// Reshard is place.Remote.Reshard.
func (p Place) Reshard(ctx context.Context, kind string, shards int) (ShardCount, error) {
	return askPlace[ShardCount](ctx, p, reshardQuery{kind, shards})
}

type reshardQuery struct {
	Kind   string
	Shards int
}

func (q reshardQuery) Call(b PlaceBackend, self *banyan.Self) (ShardCount, error) {
	return b.Reshard(self, q.Kind, q.Shards)
}

func (q reshardQuery) Audit() audit.Action {
	if q.Shards == 0 { // it only asks for the progress
		return audit.Action{}
	}
	return audit.Action{Name: "entity reshard", Object: q.Kind, Detail: fmt.Sprintf("to %d shards", q.Shards)}
}
