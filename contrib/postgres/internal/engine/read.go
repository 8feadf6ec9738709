// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/banyan-go/banyan/internal/external"
)

// reader reads rows by way of query.
type reader struct {
	e     *Engine
	query func(ctx context.Context, sql statement) ([]table, error)
}

func (e *Engine) newest() reader {
	return reader{e, func(ctx context.Context, sql statement) ([]table, error) { return e.query(ctx, e.pool, sql) }}
}

// Get implements external.Reader.
func (e *Engine) Get(ctx context.Context, k external.Key) (external.Row, error) {
	return e.newest().Get(ctx, k)
}

// Scan implements external.Reader.
func (e *Engine) Scan(ctx context.Context, r external.Range, backward bool, limit, maxBytes int) ([]external.Row, bool, error) {
	return e.newest().Scan(ctx, r, backward, limit, maxBytes)
}

// within returns the condition for the rows of a range.
func within(r external.Range, p *params) string {
	condition := fmt.Sprintf("table_id = %d AND key >= %s", r.Table, p.add(bytea(r.From)))
	if r.To != nil {
		condition += " AND key < " + p.add(bytea(r.To))
	}
	return condition
}

func (r reader) Get(ctx context.Context, k external.Key) (external.Row, error) {
	row := external.Row{Key: k}
	found, err := only(r.query(ctx, r.e.sql("SELECT version, encode(value, 'hex') FROM @rows WHERE table_id = $1 AND key = $2",
		number(int64(k.Table)), bytea(k.Bytes))))
	if err != nil || len(found) == 0 {
		return row, err
	}
	f := fields{columns: found[0]}
	row.Version, row.Value = uint64(f.number()), f.bytes()
	if f.invalid {
		return row, errResult
	}
	return row, nil
}

const maxPage = 4096

func (r reader) Scan(ctx context.Context, in external.Range, backward bool, limit, maxBytes int) (rows []external.Row, more bool, err error) {
	order, limit := "key", min(limit, maxPage)
	if backward {
		order = "key DESC"
	}
	// A value is NULL if those before it fill the page.
	var p params
	sql := fmt.Sprintf(`SELECT encode(key, 'hex'), slot, version,
		CASE WHEN sum(length(value)) OVER (ORDER BY %[2]s) - length(value) <= %[4]d THEN encode(value, 'hex') END
		FROM (SELECT key, slot, version, value FROM @rows WHERE %[1]s ORDER BY %[2]s LIMIT %[3]d) page ORDER BY %[2]s`,
		within(in, &p), order, limit+1, maxBytes)
	found, err := only(r.query(ctx, r.e.sql(sql, p...)))
	for _, columns := range found {
		if len(rows) == limit || columns[len(columns)-1] == nil {
			return rows, true, nil
		}
		f := fields{columns: columns}
		row := f.row(in.Table)
		if f.invalid {
			return nil, false, errResult
		}
		rows = append(rows, row)
	}
	return rows, false, err
}

// row reads the columns key, slot, version and value.
func (f *fields) row(table uint32) external.Row {
	key := external.Key{Table: table, Bytes: f.bytes(), Slot: uint16(f.number())}
	return external.Row{Key: key, Version: uint64(f.number()), Value: f.bytes()}
}

// snapshot is a read-only transaction. It begins with its first read, in the same round trip.
type snapshot struct {
	reader
	pool  *pgxpool.Pool
	conn  *pgxpool.Conn
	begin []statement // nil once it has been sent
	err   error
}

// Snapshot implements external.Engine.
func (e *Engine) Snapshot(ctx context.Context, p external.Purpose) (_ external.Snapshot, err error) {
	s := &snapshot{reader: reader{e: e}, pool: e.leasePool, begin: e.dialect.beginRead}
	waiting := ctx // one deadline for both queues, or the second would take most of what the first has left
	if p != external.ForLease {
		var cancel context.CancelFunc
		waiting, cancel = forWaiting(ctx)
		defer cancel()
		select {
		case e.snapshots <- struct{}{}:
			s.pool = e.pool
		case <-waiting.Done():
			return nil, errors.New("all connections for reads are in use: raise pool_max_conns in the URL")
		}
	}
	s.conn, err = e.awaitConn(waiting, s.pool)
	if err != nil {
		s.leave()
		return nil, err
	}
	s.reader = reader{e, s.query}
	if p == external.ForBackup { // find a dead connection while that can be repeated
		s.begin = nil
		if _, err := s.query(ctx, statement{sql: e.dialect.beginBackup + "; SELECT 1"}); err != nil {
			s.Close()
			return nil, err
		}
	}
	return s, nil
}

func (s *snapshot) query(ctx context.Context, sql statement) (results []table, err error) {
	if s.err == nil {
		results, s.err = run(ctx, s.conn, append(slices.Clip(s.begin), sql)...)
		s.begin = nil
	}
	return results, s.err
}

// Close does not wait for the server.
func (s *snapshot) Close() {
	s.e.closing.Go(func() {
		s.e.release(s.pool, s.conn, s.err)
		s.leave()
	})
}

func (s *snapshot) leave() {
	if s.pool == s.e.pool {
		<-s.e.snapshots
	}
}
