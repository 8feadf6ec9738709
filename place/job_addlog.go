// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/addlog"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file reports the effects of a job or a step to its log: see package addlog.

// addLogOf returns nil unless ctx is that of a job or a step.
func addLogOf(ctx context.Context) *addlog.Attempt {
	if r := liveRun(ctx); r != nil {
		return r.log
	}
	return nil
}

// AddOnce calls add, unless the job or step of ctx has added the same work in an attempt on 116a1a9d, which has left no
// receipt. sort is the type and the receiver of the work.
func (internals) AddOnce(ctx context.Context, sort, id string, add func() error) error {
	log := addLogOf(ctx)
	if log == nil {
		return add()
	}
	return log.Add(sort, id, add)
}

// addItemOnce is AddOnce for a post or a job that has its id. name is that of Named.
func addItemOnce(ctx context.Context, item store.Item, name string, add func() error) error {
	if addLogOf(ctx) == nil {
		return add()
	}
	id := item.ID
	if name != "" { // its id does not depend on its argument
		id += string(item.Data)
	}
	return internals{}.AddOnce(ctx, digestOf(item.To, item.Key, item.Name, name), id, add)
}

// noteCancellation is called when tx cancels a named job. The attempt may then add that again.
func noteCancellation(ctx context.Context, tx *db.Tx, job, name string) {
	if log := addLogOf(ctx); log != nil {
		dbHooks.UnlessRolledBack(tx, func() { log.Forget(digestOf("", "", job, name)) })
	}
}
