// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/usersql"
	"github.com/banyan-go/banyan/place"
)

// PostTx is like [place.Post], but is part of tx: the message takes effect if, and only if, tx commits. It runs one
// INSERT in tx, which must be on the database of [Backend]. ctx must be a context of the node. After an error, roll tx
// back.
//
// If the turn, job, step, log entry or keyed request of ctx runs again, a post that it has committed is not repeated. A
// different one in its place fails with place.ErrKeyReused, or becomes a dead letter if that shows only after the
// commit. The other statements of tx run each time, so a route that fails temporarily after PostTx responds with 504,
// not 503. Only committed transactions count. The same message without a pgx.Tx is another message. With place.Once,
// the post takes effect once for that key, also outside any work.
//
// During a rolling update, a node whose build does not count these posts may pick one up. A repeat can then take
// effect, and a retry that sends the entity several posts of that type can be refused.
//
// The role of tx needs INSERT on the service's table _rows, and SELECT on _schema. An open tx does not block Banyan's
// commits. The post is picked up within 250 ms of the commit, or about five seconds if this node has stopped.
//
// With place.Named, and on the embedded database, it fails with errors.ErrUnsupported.
func PostTx[S any, M banyan.Note[S]](ctx context.Context, tx pgx.Tx, to banyan.Dest[S], m M, opts ...place.PostOption) error {
	return place.Post(withTx(ctx, tx), to, m, opts...)
}

// EnqueueTx enqueues a job as part of tx, under the same rules as [PostTx]. The job type must have been passed to the
// service. A retry with another argument adds another job, except in a keyed request, where it is refused like a post.
func EnqueueTx[T any](ctx context.Context, tx pgx.Tx, job *place.Job[T], arg T, opts ...place.PostOption) error {
	return job.Enqueue(withTx(ctx, tx), arg, opts...)
}

func withTx(ctx context.Context, tx pgx.Tx) context.Context {
	return usersql.WithTx(ctx, func(ctx context.Context, insert usersql.Insert) error {
		if tx == nil {
			return errors.New("the transaction is nil")
		}
		args := append([]any{pgx.QueryExecModeExec}, insert.Args...)
		switch tag, err := tx.Exec(ctx, insert.SQL, args...); {
		case err != nil:
			return fmt.Errorf("insert into the service's tables: %w", err)
		case tag.RowsAffected() != 1:
			return errors.New("the transaction is on another database than this node: connect to that of -postgres")
		}
		return nil
	})
}
