// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/banyan-go/banyan/internal/external"
)

// The result of a commit statement is the new version, or one of these.
const (
	resultConflict  = 0
	resultForgotten = -1
)

// NewSession implements external.Engine. Ids are random, because a sequence may go back in a failover.
func (e *Engine) NewSession(ctx context.Context, obsolete ...uint64) (uint64, error) {
	id := rand.Int64() | 1
	request := []statement{e.sql("INSERT INTO @sessions (id, seq, applied, version, used) VALUES ($1, 0, 0, 0, now())", number(id))}
	if len(obsolete) > 0 {
		var ids array
		for _, id := range obsolete {
			ids.bigint(int64(id))
		}
		request = append(request, e.sql("DELETE FROM @sessions WHERE id = ANY ($1)", ids.as(bigints)))
	}
	_, err := e.update(ctx, e.pool, request...)
	return uint64(id), err
}

// Sweep implements external.Engine.
func (e *Engine) Sweep(ctx context.Context) (bool, error) {
	const batch = 1000
	results, err := e.update(ctx, e.pool, e.sql(fmt.Sprintf(
		"DELETE FROM @sessions WHERE id IN (SELECT id FROM @sessions WHERE used < %s LIMIT %d) RETURNING id",
		e.after(-external.SessionLife), batch)))
	return err == nil && len(results) > 0 && len(results[len(results)-1]) == batch, err
}

// Commit implements external.Engine.
func (e *Engine) Commit(ctx context.Context, c *external.Commit) (external.Outcome, error) {
	var results []table
	var err error
	done := e.watchWrite(ctx)
	if request := e.dialect.commit(e, c); len(c.Statements) > 0 {
		results, err = e.commitWithStatements(ctx, request, c)
	} else {
		results, err = e.query(ctx, e.pool, append(request, commitTransaction)...)
	}
	done(err)
	result, invalid := single(results, err)
	switch {
	case err != nil:
		return external.Outcome{}, err
	case invalid != nil: // not errResult, which would mean that nothing was written
		return external.Outcome{}, fmt.Errorf("commit: %v", invalid)
	case result == resultConflict:
		return external.Outcome{Verdict: external.Conflict}, nil
	case result == resultForgotten:
		return external.Outcome{Verdict: external.Forgotten}, nil
	}
	return external.Outcome{Verdict: external.Committed, Version: uint64(result)}, nil
}

// Settle implements external.Engine. It waits for the row lock of a commit that is under way. And because it writes, it
// returns only when a synchronous standby has all earlier commits, also one whose own wait was interrupted.
func (e *Engine) Settle(ctx context.Context, session, seq uint64) (uint64, error) {
	results, err := e.update(ctx, e.pool, e.sql(`UPDATE @sessions
		SET seq = greatest(seq, $2), used = now() WHERE id = $1
		RETURNING CASE WHEN applied = $2 THEN version ELSE 0 END`, number(int64(session)), number(int64(seq))))
	if err == nil && len(results) > 0 && len(results[len(results)-1]) == 0 {
		return 0, external.ErrNoSession
	}
	version, err := single(results, err)
	return uint64(version), err
}
