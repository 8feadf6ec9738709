// SPDX-License-Identifier: Apache-2.0

package memengine

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/external"
)

// Client is the external.Engine and external.BatchReader of one node.
type Client struct {
	reader
	server *Server
	host   string
	life   context.Context // until Close
	end    context.CancelFunc

	// Leases have connections of their own, and snapshots leave some for commits.
	pool, leasePool pool
	snapshots       slots

	// These are guarded by the mu of the server.
	system int64           // of the last connection
	latest map[int64]int64 // the numbers of timelines, by system
}

// Open returns a client on a host, whose name is for Fault.Host. It does not connect.
func (s *Server) Open(host string) *Client {
	c := &Client{server: s, host: host, snapshots: make(slots, snapshots), latest: map[int64]int64{}}
	c.pool.slots, c.leasePool.slots = make(slots, connections), make(slots, leaseConnections)
	c.life, c.end = context.WithCancel(context.Background())
	c.reader = func(ctx context.Context, read func(tables)) error {
		return c.do(ctx, &c.pool, func(d *data, _ time.Time) { read(d.tables) })
	}
	return c
}

// do sends one request. apply may run after do has returned an error.
func (c *Client) do(ctx context.Context, p *pool, apply func(d *data, now time.Time)) error {
	conn, err := c.acquire(ctx, p)
	if err != nil {
		return err
	}
	defer conn.release()
	return conn.send(ctx, func() { apply(c.server.data, c.server.now()) })
}

// query is do for a request with a result.
func query[T any](ctx context.Context, c *Client, p *pool, apply func(d *data, now time.Time) T) (none T, _ error) {
	var result T
	if err := c.do(ctx, p, func(d *data, now time.Time) { result = apply(d, now) }); err != nil {
		return none, err
	}
	return result, nil
}

// Name implements external.Engine.
func (c *Client) Name() string { return "the server in memory" }

// Prepare implements external.Engine. The sequence is never behind the rows, so it has no versions to raise.
func (c *Client) Prepare(ctx context.Context) (uint64, error) {
	return query(ctx, c, &c.pool, func(d *data, _ time.Time) uint64 { return d.id })
}

// NewSession implements external.Engine.
func (c *Client) NewSession(ctx context.Context, obsolete ...uint64) (uint64, error) {
	obsolete = slices.Clone(obsolete)
	return query(ctx, c, &c.pool, func(d *data, now time.Time) uint64 {
		id := c.server.random.Uint64() | 1
		d.sessions[id] = session{used: now}
		for _, old := range obsolete {
			delete(d.sessions, old)
		}
		return id
	})
}

// Commit implements external.Engine. It refuses statements.
func (c *Client) Commit(ctx context.Context, commit *external.Commit) (external.Outcome, error) {
	if len(commit.Statements) > 0 {
		return external.Outcome{}, &external.StatementError{Err: fmt.Errorf("%s runs no SQL", c.Name())}
	}
	commit = cloneCommit(commit)
	out, err := query(ctx, c, &c.pool, func(d *data, now time.Time) external.Outcome {
		if c.server.faultOf(c.host).RefuseCommits {
			return external.Outcome{}
		}
		return d.commit(commit, now)
	})
	if err == nil && out.Verdict == 0 {
		return out, fmt.Errorf("%w: no space left on device", external.ErrRefused)
	}
	return out, err
}

// Settle implements external.Engine.
func (c *Client) Settle(ctx context.Context, session, seq uint64) (uint64, error) {
	var version uint64
	var unknown error
	if err := c.do(ctx, &c.pool, func(d *data, now time.Time) { version, unknown = d.settle(session, seq, now) }); err != nil {
		return 0, err
	}
	return version, unknown
}

// Sweep implements external.Engine.
func (c *Client) Sweep(ctx context.Context) (more bool, err error) {
	return false, c.do(ctx, &c.pool, func(d *data, now time.Time) {
		maps.DeleteFunc(d.sessions, func(_ uint64, s session) bool { return now.Sub(s.used) > external.SessionLife })
	})
}

// NewLease implements external.Engine.
func (c *Client) NewLease(ctx context.Context, l external.Lease) (uint64, error) {
	return query(ctx, c, &c.leasePool, func(d *data, now time.Time) uint64 {
		l.ID = d.next()
		d.leases = append(d.leases, lease{l, now.Add(l.Left)})
		return l.ID
	})
}

// RaiseVersions implements external.Engine.
func (c *Client) RaiseVersions(ctx context.Context, floor uint64) error {
	return c.do(ctx, &c.leasePool, func(d *data, _ time.Time) { d.sequence = max(d.next(), floor) })
}

// Renew implements external.Engine.
func (c *Client) Renew(ctx context.Context, l external.Lease, seen external.Seen, tables []uint32) (external.Beat, error) {
	tables = slices.Clone(tables)
	return query(ctx, c, &c.leasePool, func(d *data, now time.Time) external.Beat { return d.renew(l, seen, tables, now) })
}

// Revoke implements external.Engine.
func (c *Client) Revoke(ctx context.Context, own uint64) error {
	return c.do(ctx, &c.leasePool, func(d *data, now time.Time) {
		d.leases = slices.DeleteFunc(d.leases, func(l lease) bool { return l.ID == own || own == 0 && l.expires.Before(now) })
	})
}

// Leases implements external.Engine.
func (c *Client) Leases(ctx context.Context) ([]external.Lease, error) {
	return query(ctx, c, &c.leasePool, (*data).listLeases)
}

// Health implements external.Engine.
func (c *Client) Health() external.Health {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	return external.Health{Timeline: external.Timeline{System: c.system, Number: c.latest[c.system]}}
}

// Observe implements external.Engine.
func (c *Client) Observe(t external.Timeline) {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	if t.Number > c.latest[t.System] {
		c.latest[t.System] = t.Number
		c.pool.idle, c.leasePool.idle = nil, nil
	}
}

// Close implements external.Engine. It fails all requests, of which those that were sent still arrive. So it also
// simulates the death of the node, and may be called again.
func (c *Client) Close() { c.end() }

// reader implements external.Reader and external.BatchReader with a function that sends a read. That may run after an
// error, so it must not use the caller's memory.
type reader func(ctx context.Context, read func(tables)) error

func cloneRange(r external.Range) external.Range {
	r.From, r.To = bytes.Clone(r.From), bytes.Clone(r.To)
	return r
}

func (r reader) Get(ctx context.Context, k external.Key) (external.Row, error) {
	k.Bytes = bytes.Clone(k.Bytes)
	var row external.Row
	if err := r(ctx, func(t tables) { row = t.get(k) }); err != nil {
		return external.Row{}, err
	}
	return row, nil
}

func (r reader) Scan(ctx context.Context, in external.Range, backward bool, limit, maxBytes int) ([]external.Row, bool, error) {
	in = cloneRange(in)
	var page external.Page
	if err := r(ctx, func(t tables) { page = t.scan(in, backward, limit, maxBytes) }); err != nil {
		return nil, false, err
	}
	return page.Rows, page.More, nil
}

func (r reader) ScanEach(ctx context.Context, ranges []external.Range, limit int) ([]external.Page, error) {
	var copies []external.Range
	for _, in := range ranges {
		copies = append(copies, cloneRange(in))
	}
	var pages []external.Page
	if err := r(ctx, func(t tables) { pages = t.scanEach(copies, limit) }); err != nil {
		return nil, err
	}
	return pages, nil
}

type snapshot struct {
	reader
	conn *connection
}

// Snapshot implements external.Engine.
func (c *Client) Snapshot(ctx context.Context, purpose external.Purpose) (external.Snapshot, error) {
	p := &c.leasePool
	if purpose != external.ForLease {
		p = &c.pool
		if err := c.snapshots.take(ctx); err != nil {
			return nil, err
		}
	}
	conn, err := c.acquire(ctx, p)
	if err != nil {
		c.leave(p)
		return nil, err
	}
	var frozen tables
	s := snapshot{conn: conn, reader: func(ctx context.Context, read func(tables)) error {
		return conn.send(ctx, func() {
			if frozen == nil {
				frozen = c.server.data.snapshot()
			}
			read(frozen)
		})
	}}
	if purpose == external.ForBackup { // it finds a dead connection while that can be repeated
		if err := s.reader(ctx, func(tables) {}); err != nil {
			s.Close()
			return nil, err
		}
	}
	return s, nil
}

func (s snapshot) Close() {
	c, p := s.conn.client, s.conn.pool
	s.conn.release()
	c.leave(p)
}

// leave ends a snapshot on a pool.
func (c *Client) leave(p *pool) {
	if p == &c.pool {
		<-c.snapshots
	}
}
