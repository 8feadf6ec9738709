// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan/internal/external"
)

const (
	invalidColumnReference = "42P10"
	notInPrerequisiteState = "55000"

	// maxDrawn is the largest gap that RaiseVersions closes with nextval, which needs no further privilege and cannot
	// go back. With a larger one, concurrent commits cannot overtake setval.
	maxDrawn = 100_000
)

func (e *Engine) number(ctx context.Context, sql string) (int64, error) {
	return single(e.write(ctx, e.sql(sql)))
}

// Prepare implements external.Engine. The server's tools may have copied the tables, so it also checks their state.
func (e *Engine) Prepare(ctx context.Context) (uint64, error) {
	e.watching.Do(e.watch)
	id, err := e.prepareSchema(ctx)
	if err == nil && e.dialect.functions { // CockroachDB has no publications
		err = e.checkReplication(ctx)
	}
	if err != nil {
		return 0, err
	}
	return id, e.RaiseVersions(ctx, 0)
}

func (e *Engine) checkReplication(ctx context.Context) error {
	subscribed, err := e.number(ctx, `SELECT count(*) FROM pg_subscription_rel WHERE srrelid = '@rows'::regclass AND EXISTS (
		SELECT FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE subenabled AND datname = current_database())`)
	if err != nil {
		return err
	}
	if subscribed > 0 {
		return refuse("%s is a replica that a subscription writes to: run DROP SUBSCRIPTION first", e.named("@rows"))
	}
	_, err = e.write(ctx, e.sql("UPDATE @rows SET version = version WHERE false"))
	if c := code(err); c == invalidColumnReference || c == notInPrerequisiteState {
		return refuse("a publication prevents writes: run ALTER TABLE %s REPLICA IDENTITY FULL, and publish all columns: %w",
			e.named("@rows"), err)
	}
	return err
}

// RaiseVersions implements external.Engine. Logical replication copies rows, but not sequences.
func (e *Engine) RaiseVersions(ctx context.Context, floor uint64) error {
	stored, err := e.number(ctx, "SELECT coalesce(max(version), 0) FROM @sessions")
	if err != nil {
		return err
	}
	next, err := e.number(ctx, "SELECT nextval('@versions')")
	if err != nil {
		return err
	}
	target := max(stored, int64(floor))
	if stored == 0 || next <= stored { // otherwise the sequence is past the last commit, which saves a full scan
		stored, err = e.number(ctx, `SELECT greatest((SELECT coalesce(max(version), 0) FROM @rows),
			(SELECT coalesce(max(id), 0) FROM @leases))`)
		if err != nil {
			return err
		}
		target = max(target, stored)
	}
	if target-next > maxDrawn {
		// The update is a lock: a second node must not set the sequence back.
		_, err = e.write(ctx, e.sql("UPDATE @schema SET needs = needs WHERE version = 1"),
			e.sql("SELECT setval('@versions', $1) WHERE nextval('@versions') < $2", number(target+maxDrawn), number(target)))
		if errors.Is(err, external.ErrRefused) {
			return refuse("the sequence of versions is behind the data: stop all nodes, and as its owner run SELECT setval(%s, %d): %w",
				e.named("'@versions'"), target, err)
		}
	} else if target > next {
		_, err = e.write(ctx, e.sql("SELECT max(nextval('@versions')) FROM generate_series(1, $1)", number(target-next)))
	}
	return err
}
