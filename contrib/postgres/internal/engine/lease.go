// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/external"
)

func (e *Engine) after(d time.Duration) string {
	return fmt.Sprintf("%s + interval '%d milliseconds'", e.dialect.now, d.Milliseconds())
}

// write runs statements that change leases.
func (e *Engine) write(ctx context.Context, request ...statement) ([]table, error) {
	return e.update(ctx, e.leasePool, request...)
}

// NewLease implements external.Engine.
func (e *Engine) NewLease(ctx context.Context, l external.Lease) (uint64, error) {
	id, err := single(e.write(ctx, e.sql(
		"INSERT INTO @leases (id, node, address, expires) VALUES (nextval('@versions'), $1, $2, "+e.after(l.Left)+") RETURNING id",
		text(l.Node), text(l.Address))))
	return uint64(id), err
}

func (e *Engine) listLeases() string {
	return "SELECT id, node, address, " + e.dialect.secondsLeft + " FROM @leases ORDER BY id"
}

func leasesOf(rows table) (list []external.Lease, err error) {
	for _, columns := range rows {
		f := fields{columns: columns}
		l := external.Lease{ID: uint64(f.number()), Node: string(f.next()), Address: string(f.next())}
		seconds, err := strconv.ParseFloat(string(f.next()), 64)
		if err != nil || f.invalid {
			return nil, errResult
		}
		l.Left = time.Duration(seconds * float64(time.Second))
		list = append(list, l)
	}
	return list, nil
}

// Renew implements external.Engine. Versions rise, so every change to a table changes its count or its sum.
func (e *Engine) Renew(ctx context.Context, l external.Lease, seen external.Seen, tables []uint32) (b external.Beat, err error) {
	ids := strings.ReplaceAll(strings.Trim(fmt.Sprint(tables), "[]"), " ", ",")
	// A rewind shows as an earlier expiry or a missing commit. It must prevent the update, which would erase the
	// evidence if its response were lost. The millisecond allows for rounding.
	expiry := strings.Replace(e.dialect.unixTime, e.dialect.now, "expires", 1)
	intact := expiry + " * 1000 >= $4"
	params := []param{text(l.Address), number(int64(l.ID)), text(l.Node), number(seen.Renewal.Add(l.Left).UnixMilli() - 1)}
	if seen.Commit.Session != 0 && e.dialect.functions { // CockroachDB replicates synchronously
		intact += " AND EXISTS (SELECT FROM @sessions s WHERE s.id = $5 AND s.applied >= $6)"
		params = append(params, number(int64(seen.Commit.Session)), number(int64(seen.Commit.Seq)))
	}
	results, err := e.write(ctx,
		e.sql("UPDATE @leases SET expires = "+e.after(l.Left)+", address = $1 WHERE id = $2 AND node = $3 AND "+intact+
			" RETURNING "+expiry+", nextval('@versions')", params...),
		e.sql(e.listLeases()),
		e.sql("SELECT table_id, count(*), sum(version) FROM @rows WHERE table_id IN ("+ids+") GROUP BY table_id ORDER BY table_id"))
	if err != nil {
		return b, err
	}
	if len(results) < 3 {
		return b, errResult
	}
	results = results[len(results)-3:]
	b.Renewed, b.Digest = len(results[0]) == 1, fmt.Sprintf("%s", results[2])
	if b.Renewed {
		f := fields{columns: results[0][0]}
		seconds, err := strconv.ParseFloat(string(f.next()), 64)
		b.Version = uint64(f.number())
		if err != nil || f.invalid {
			return b, errResult
		}
		b.Now = time.UnixMicro(int64(seconds * 1e6)).Add(-l.Left)
	}
	b.Leases, err = leasesOf(results[1])
	b.Rewound = !b.Renewed && slices.ContainsFunc(b.Leases, func(x external.Lease) bool { return x.ID == l.ID })
	return b, err
}

// Revoke implements external.Engine.
func (e *Engine) Revoke(ctx context.Context, own uint64) error {
	_, err := e.write(ctx, e.sql("DELETE FROM @leases WHERE id = $1 OR $1 = 0 AND expires < "+e.dialect.now, number(int64(own))))
	return err
}

// Leases implements external.Engine.
func (e *Engine) Leases(ctx context.Context) ([]external.Lease, error) {
	results, err := e.query(ctx, e.leasePool, e.sql(e.listLeases()))
	if err != nil || len(results) == 0 {
		return nil, cmp.Or[error](err, errResult)
	}
	return leasesOf(results[0])
}
