// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/lease"
	"github.com/banyan-go/banyan/db/internal/liveness"
	"github.com/banyan-go/banyan/db/internal/placement"
	"github.com/banyan-go/banyan/db/internal/txn"
)

func init() {
	banyan.RegisterType[liveness.Row]("{}")
	banyan.RegisterType[liveness.Lock]("{}")
	banyan.RegisterType[votersRow]("{}")
}

// Who lives, and who votes on it, are rows of the meta group, changed by transactions like any others.
var (
	livesTable  = systemTable[uint64, liveness.Row]("lives", 40)
	votersTable = systemTable[string, votersRow]("lease voters", 41)
)

const votersRowKey = "voters"

// votersRow is who votes on leases. Old is empty when they are not changing.
type votersRow struct{ Old, New []uint64 }

func (r votersRow) conf(version uint64) lease.Conf {
	c := lease.Conf{Version: version}
	for _, l := range [][]uint64{r.Old, r.New} {
		if len(l) > 0 {
			c.Lists = append(c.Lists, l)
		}
	}
	return c
}

// versionRead is the version of a row that the transaction has read.
func (tx *Tx) versionRead(key []byte) uint64 {
	if p := tx.parts[txn.GroupOf(key)]; p != nil {
		return p.reads[string(key)]
	}
	return 0
}

func confOf(tx *Tx) (lease.Conf, error) {
	r, _, err := votersTable.Lookup(tx, votersRowKey)
	return r.conf(tx.versionRead(votersTable.at(votersRowKey))), err
}

// book is the database as package liveness needs it.
type book struct{ db *database }

// Admit implements liveness.Book.
func (b book) Admit(ctx context.Context, number uint64, name string, lock liveness.Lock, voters uint64) (lease.Life, error) {
	var inc uint64
	err := b.db.update(ctx, func(tx *Tx) error {
		conf, err := confOf(tx)
		switch {
		case err != nil:
			return err
		case conf.Version != voters:
			return liveness.ErrBehind
		case len(conf.Lists) == 0:
			if err := votersTable.Put(tx, votersRowKey, votersRow{New: []uint64{number}}); err != nil {
				return err
			}
		}
		r, ok, err := livesTable.Lookup(tx, number)
		if err == nil && !ok {
			r.Inc, err = lastOf(tx, name)
		}
		if err != nil {
			return err
		}
		if inc = r.Inc; ok && r.State == liveness.Up && r.Lock.Mark != "" && r.Lock.Mark == lock.Mark {
			return nil
		}
		inc++
		return livesTable.Put(tx, number, liveness.Row{Inc: inc, Name: name, Lock: lock})
	})
	return lease.Life{Node: number, Inc: inc}, err
}

// lastOf is the highest incarnation that a node of that name had under other numbers: one whose folder was lost comes back
// with a new number, and is the same node to everybody else.
func lastOf(tx *Tx, name string) (inc uint64, err error) {
	for r, err := range livesTable.All(tx, Range[uint64]{}) {
		if err != nil {
			return 0, err
		}
		if r.Value.Name == name {
			inc = max(inc, r.Value.Inc)
		}
	}
	return inc, nil
}

// CarryOut implements liveness.Book.
func (b book) CarryOut(ctx context.Context, p lease.Proposal) error {
	return b.db.update(ctx, func(tx *Tx) error {
		conf, err := confOf(tx)
		if err != nil {
			return err
		}
		if p.Kind == lease.ProposeVoters {
			if !p.Applies(conf, lease.Member{}) {
				return nil
			}
			r := votersRow{New: p.Lists[len(p.Lists)-1]}
			if len(p.Lists) == 2 {
				r.Old = p.Lists[0]
			}
			return votersTable.Put(tx, votersRowKey, r)
		}
		r, err := livesTable.Get(tx, p.Life.Node)
		if err != nil || !p.Applies(conf, r.Member(p.Life.Node)) {
			return err
		}
		if p.Kind == lease.ProposeDown {
			r.State, r.Why = liveness.Down, fmt.Sprintf("its lease expired: a majority of %v received no renewal", conf.Voters())
		} else {
			r.Cancelled = p.Round
		}
		return livesTable.Put(tx, p.Life.Node, r)
	})
}

// End implements liveness.Book.
func (b book) End(ctx context.Context, l lease.Life, state liveness.State, why string) error {
	return b.db.update(ctx, func(tx *Tx) error {
		r, err := livesTable.Get(tx, l.Node)
		if err != nil || r.Inc != l.Inc || r.State != liveness.Up {
			return err
		}
		r.State, r.Why = state, why
		return livesTable.Put(tx, l.Node, r)
	})
}

// Read implements liveness.Book: it reads this node's replica of the meta group.
func (b book) Read(ctx context.Context, known uint64) (*liveness.Page, error) {
	v, err := b.db.here(txn.MetaGroup).view(ctx, true)
	if err != nil {
		return nil, err
	}
	defer v.close()
	if v.at() == known {
		return nil, nil
	}
	out := &liveness.Page{At: v.at(), Rows: map[uint64]liveness.Row{}}
	voters := inView(ctx, votersTable, v, func(r Row[string, votersRow], version uint64) { out.Conf = r.Value.conf(version) })
	lives := inView(ctx, livesTable, v, func(r Row[uint64, liveness.Row], _ uint64) { out.Rows[r.Key] = r.Value })
	nodes, err := nodesIn(ctx, v)
	for _, r := range nodes {
		if r.state == placement.Gone {
			out.Gone = append(out.Gone, r.number)
		}
	}
	if err := errors.Join(voters, lives, err); err != nil {
		return nil, err
	}
	return out, nil
}

// Led implements liveness.Book.
func (b book) Led() (leading bool, voters []uint64) {
	st, ok := b.db.host().Status(txn.MetaGroup)
	if !ok || !st.Leading {
		return false, nil
	}
	if st.Conf.Joint() {
		return true, nil
	}
	for _, id := range st.Conf.Raft.GetVoters() {
		if m, ok := st.Conf.Member(id); ok {
			voters = append(voters, m.Node)
		}
	}
	return true, voters
}

// Ended implements liveness.Book.
func (b book) Ended(node uint64) { b.db.peerDown(node) }
