// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
)

const (
	// descriptionTime is how long a node may miss that a column has another type, unless a statement fails for that.
	descriptionTime = time.Minute
	maxDescriptions = 1000

	// Describing takes the locks of the statement. It polls for them, so that it holds no connection meanwhile.
	describeLockTimeout = "SET LOCAL lock_timeout = '5ms'"
	describeLockWait    = 500 * time.Millisecond
	describeTime        = 4 * time.Second // in an outage
	describePause       = 50 * time.Millisecond
)

// descriptions caches the types that the server infers for the parameters of the user's statements.
type descriptions struct {
	asking singleflight.Group
	turn   chan struct{} // one connection describes at a time

	mu    sync.Mutex
	bySQL map[string]description
}

type description struct {
	types []uint32
	at    time.Time
}

func (d *descriptions) get(sql string) (description, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	found, ok := d.bySQL[sql]
	return found, ok
}

func (d *descriptions) put(sql string, types []uint32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.bySQL) >= maxDescriptions {
		for other := range d.bySQL {
			delete(d.bySQL, other)
			break
		}
	}
	d.bySQL[sql] = description{types, time.Now()}
}

func (d *descriptions) forget(sql string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.bySQL, sql)
}

// suggestsOtherTypes reports whether an error is about data or the analysis of a statement.
func suggestsOtherTypes(code string) bool {
	return strings.HasPrefix(code, "22") || strings.HasPrefix(code, "42")
}

// Describe returns the types of the parameters of a statement, or none if the server cannot analyze it. It may still
// run after the earlier statements of its turn. rejected is any other error of the server for the statement.
func (e *Engine) Describe(sql string) (types []uint32, rejected, unavailable error) {
	d := &e.descriptions
	known, ok := d.get(sql)
	if ok && time.Since(known.at) < descriptionTime {
		return known.types, nil, nil
	}
	result, err, _ := d.asking.Do(sql, func() (any, error) {
		types, err := e.awaitDescription(sql, ok)
		if err != nil && ok && !suggestsOtherTypes(code(err)) { // a short outage only pauses calls
			types, err = known.types, nil
		}
		if err == nil {
			d.put(sql, types)
		}
		return types, err
	})
	switch {
	case err == nil:
		return result.([]uint32), nil, nil
	case causedByStatement(err) && suggestsOtherTypes(code(err)):
		return nil, nil, nil
	case causedByStatement(err):
		return nil, err, nil
	}
	return nil, nil, err
}

// awaitDescription retries while a table is locked or the server is unavailable, unless once is set.
func (e *Engine) awaitDescription(sql string, once bool) ([]uint32, error) {
	ctx, cancel := context.WithTimeout(context.Background(), describeTime)
	defer cancel()
	for began := time.Now(); ; {
		types, err := e.describe(ctx, sql)
		waitsForLock := code(err) == lockNotAvailable && time.Since(began) < describeLockWait
		if err == nil || once || causedByStatement(err) && !waitsForLock {
			return types, err
		}
		select {
		case <-time.After(describePause):
		case <-ctx.Done():
			return nil, err
		}
	}
}

func (e *Engine) describe(ctx context.Context, sql string) (_ []uint32, err error) {
	select {
	case e.descriptions.turn <- struct{}{}:
		defer func() { <-e.descriptions.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	conn, err := e.acquire(ctx, e.pool)
	if err != nil {
		return nil, err
	}
	defer func() { e.release(e.pool, conn, err) }() // rolls back
	if e.dialect.functions {
		if _, err := run(ctx, conn, statement{sql: "BEGIN; " + describeLockTimeout}); err != nil {
			return nil, err
		}
	}
	described, err := conn.Conn().PgConn().Prepare(ctx, "", sql, nil)
	if err != nil {
		return nil, err
	}
	return described.ParamOIDs, nil
}
