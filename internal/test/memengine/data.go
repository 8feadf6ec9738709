// SPDX-License-Identifier: Apache-2.0

package memengine

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan/internal/external"
)

// data is what a server stores, and a standby replicates. Its methods follow the SQL of contrib/postgres.
type data struct {
	id     uint64
	tables tables
	// private has the tables that no snapshot or standby shares, which can be changed in place.
	private  map[uint32]bool
	sequence uint64
	sessions map[uint64]session
	leases   []lease // by id
}

type session struct {
	seq, applied, version uint64
	used                  time.Time
}

type lease struct {
	external.Lease
	expires time.Time
}

func newData(id uint64) *data {
	return &data{id: id, tables: tables{}, private: map[uint32]bool{}, sessions: map[uint64]session{}}
}

// snapshot returns tables that later commits do not change.
func (d *data) snapshot() tables {
	clear(d.private)
	return maps.Clone(d.tables)
}

func (d *data) clone() *data {
	c := newData(d.id)
	c.tables, c.sequence = d.snapshot(), d.sequence
	c.sessions, c.leases = maps.Clone(d.sessions), slices.Clone(d.leases)
	return c
}

func (d *data) next() uint64 {
	d.sequence++
	return d.sequence
}

func (d *data) has(w external.Witness) bool {
	s, ok := d.sessions[w.Session]
	return w.Session == 0 || ok && s.applied >= w.Seq
}

func (d *data) commit(c *external.Commit, now time.Time) external.Outcome {
	s, known := d.sessions[c.Session]
	intact := known && s.applied == c.Applied
	changed := slices.ContainsFunc(c.Reads, func(r external.Row) bool { return d.tables.find(r.Key).Version != r.Version })
	switch {
	case !d.has(c.Witness), slices.ContainsFunc(c.Peers, func(w external.Witness) bool { return !d.has(w) }), changed && !intact:
		return external.Outcome{Verdict: external.Forgotten}
	case changed, slices.ContainsFunc(c.Counts, func(n external.Count) bool { return len(d.tables.within(n.Range)) != n.Rows }):
		return external.Outcome{Verdict: external.Conflict}
	}
	version := d.next()
	if !intact || s.seq >= c.Seq {
		return external.Outcome{Verdict: external.Forgotten}
	}
	d.sessions[c.Session] = session{c.Seq, c.Seq, version, now}
	for _, r := range c.Clears {
		delete(d.tables, r.Table)
	}
	for _, k := range c.Deletes {
		if i, ok := search(d.tables[k.Table], k.Bytes); ok {
			d.tables[k.Table] = slices.Delete(d.writable(k.Table), i, i+1)
		}
	}
	for _, p := range c.Puts {
		rows := d.writable(p.Table)
		if i, ok := search(rows, p.Bytes); ok {
			rows[i].Version, rows[i].Value = version, p.Value
		} else {
			d.tables[p.Table] = slices.Insert(rows, i, external.Row{Key: p.Key, Version: version, Value: p.Value})
		}
	}
	return external.Outcome{Verdict: external.Committed, Version: version}
}

func (d *data) writable(table uint32) []external.Row {
	if !d.private[table] {
		d.private[table] = true
		d.tables[table] = slices.Clone(d.tables[table])
	}
	return d.tables[table]
}

// cloneCommit returns a commit that shares no memory with the caller, who may reuse it before it arrives.
func cloneCommit(original *external.Commit) *external.Commit {
	c := *original
	c.Reads, c.Counts = slices.Clone(c.Reads), slices.Clone(c.Counts)
	c.Clears, c.Deletes, c.Puts = slices.Clone(c.Clears), slices.Clone(c.Deletes), slices.Clone(c.Puts)
	for i, r := range c.Reads {
		c.Reads[i].Bytes = bytes.Clone(r.Bytes)
	}
	for i, n := range c.Counts {
		c.Counts[i].From, c.Counts[i].To = bytes.Clone(n.From), bytes.Clone(n.To)
	}
	for i, k := range c.Deletes {
		c.Deletes[i].Bytes = bytes.Clone(k.Bytes)
	}
	for i, p := range c.Puts {
		c.Puts[i].Bytes, c.Puts[i].Value = bytes.Clone(p.Bytes), bytes.Clone(p.Value)
	}
	return &c
}

func (d *data) settle(id, seq uint64, now time.Time) (version uint64, err error) {
	s, ok := d.sessions[id]
	if !ok {
		return 0, external.ErrNoSession
	}
	s.seq, s.used = max(s.seq, seq), now
	d.sessions[id] = s
	if s.applied != seq {
		return 0, nil
	}
	return s.version, nil
}

func (d *data) listLeases(now time.Time) (list []external.Lease) {
	for _, l := range d.leases {
		l.Left = l.expires.Sub(now)
		list = append(list, l.Lease)
	}
	return list
}

func (d *data) renew(l external.Lease, seen external.Seen, digested []uint32, now time.Time) (b external.Beat) {
	if i := slices.IndexFunc(d.leases, func(other lease) bool { return other.ID == l.ID }); i >= 0 {
		stored := &d.leases[i]
		b.Renewed = stored.Node == l.Node && !stored.expires.Before(seen.Renewal.Add(l.Left)) && d.has(seen.Commit)
		b.Rewound = !b.Renewed
		if b.Renewed {
			stored.Address, stored.expires = l.Address, now.Add(l.Left)
			b.Version, b.Now = d.next(), now
		}
	}
	b.Leases = d.listLeases(now)
	for _, table := range digested {
		var sum uint64
		for _, row := range d.tables[table] {
			sum += row.Version
		}
		b.Digest += fmt.Sprintln(len(d.tables[table]), sum)
	}
	return b
}
