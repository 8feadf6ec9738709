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
func (e *Engine) NewSession(ctx context.Context) (uint64, error) {
	id := rand.Int64() | 1
	_, err := e.query(ctx, e.pool, e.dialect.beforeWrite+e.named(fmt.Sprintf(
		"INSERT INTO @sessions (id, seq, applied, version, used) VALUES (%d, 0, 0, 0, now())", id)))
	return uint64(id), err
}

// Sweep implements external.Engine.
func (e *Engine) Sweep(ctx context.Context) (bool, error) {
	const batch = 1000
	results, err := e.query(ctx, e.pool, e.dialect.beforeWrite+e.named(fmt.Sprintf(
		"DELETE FROM @sessions WHERE id IN (SELECT id FROM @sessions WHERE used < %s LIMIT %d) RETURNING id",
		e.after(-external.SessionLife), batch)))
	return err == nil && len(results) > 0 && len(results[len(results)-1]) == batch, err
}

// Commit implements external.Engine.
func (e *Engine) Commit(ctx context.Context, c *external.Commit) (external.Outcome, error) {
	results, err := e.query(ctx, e.pool, e.dialect.commit(e.prefix, c))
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
	results, err := e.query(ctx, e.pool, e.dialect.beforeWrite+e.named(fmt.Sprintf(`UPDATE @sessions
		SET seq = greatest(seq, %[2]d), used = now() WHERE id = %[1]d
		RETURNING CASE WHEN applied = %[2]d THEN version ELSE 0 END`, session, seq)))
	if err == nil && len(results) > 0 && len(results[len(results)-1]) == 0 {
		return 0, external.ErrNoSession
	}
	version, err := single(results, err)
	return uint64(version), err
}
