// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/etf"
)

func init() {
	banyan.RegisterCall[journalCall]("%banyan_db_token")
	banyan.RegisterCall[promptCall]("%banyan_db_journal_prompt")
	banyan.RegisterCast[promptCast]("%banyan_db_token_prompt")
	banyan.RegisterCast[releaseCast]("%banyan_db_journal_release")
	banyan.RegisterType[partID]("#{}")
	banyan.RegisterType[position]("#{}")
	banyan.RegisterType[journalPage]("#{}")
}

const (
	// journalTimeout bounds one read of a journal.
	journalTimeout = 5 * time.Second
	// resolveAfter is how long a transaction is prepared before a read asks for its outcome.
	resolveAfter = 500 * time.Millisecond
	// abortAfter is how long it is prepared before a read aborts it. Otherwise its readers would poll for ever.
	abortAfter = 2 * time.Minute
)

// journalCall reads a journal. It is no long poll, because a node does not finish its drain while it owes a reply.
//
// The answer has the group's level in Version, and an encoded journalPage in Key. 116a1a9d has no journals: it knows
// the call without Pages and From, and the answer with a token in At, which changes with the rows.
type journalCall struct {
	Cluster uint64
	ID      partID
	Pages   bool // the caller reads journalPage
	From    position
	Token   uint64 // the last At, which makes 116a1a9d resolve prepared transactions
}

// Call implements banyan.Query.
func (q journalCall) Call(d *rpcServer, self *banyan.Self) (answer, error) {
	if a := d.serves(q.Cluster); a != nil {
		return *a, nil
	}
	if d.m.db.shards[q.ID.Group] == nil {
		return answer{Code: codeNoGroup}, nil
	}
	caller := self.Caller().Node
	return answerLater(d, self, func(ctx context.Context) (answer, error) {
		ctx, cancel := context.WithTimeout(ctx, journalTimeout)
		defer cancel()
		prompt := func() { d.m.prompt(caller, q.ID) }
		if !q.Pages { // the caller takes this node for the leader, and polls
			if _, err := d.m.db.localOf(q.ID.Group).Confirm(ctx); err != nil {
				return failure(err), nil
			}
			prompt = func() { d.m.run(func(context.Context) { d.m.castPeer(caller, promptCast{q.ID}) }) }
		}
		page, level, err := d.m.db.readJournal(ctx, q.ID, q.From, caller, prompt)
		if err != nil {
			return failure(err), nil
		}
		a := answer{At: page.Next.Journal + page.Next.Offset, Version: uint64(level)}
		if q.Pages {
			a.Key, err = etf.Marshal(page)
		}
		return a, err
	})
}

// readJournal reads the journal of the replica here, for a node. It also returns the group's level.
func (d *database) readJournal(
	ctx context.Context, id partID, from position, node banyan.Atom, prompt func(),
) (page journalPage, level uint8, err error) {
	if d.member != nil && !d.member.watch.has(id.Group) {
		return page, 0, errNobody
	}
	l := d.localOf(id.Group)
	all := &l.copies.journals
	j, doubts, doubted := all.open(id, node)
	if doubted {
		if err := d.confirmReplica(ctx, id.Group); err != nil {
			return page, 0, err
		}
	}
	page, ok := all.read(id, j, doubts, node, from, prompt)
	if !ok {
		return page, 0, errNobody
	}
	v, err := l.view(ctx, true) // after the read, so that a split or a lock is either in it, or causes a prompt
	if err != nil {
		return page, 0, err
	}
	defer v.close()
	writers, err := writersOf(ctx, v, id)
	page.Prepared = len(writers) > 0
	d.resolveWriters(ctx, id.Group, writers, all.ages(j, writers))
	return page, v.level(), err
}

// confirmReplica fails unless the replica here has caught up with a leader.
func (d *database) confirmReplica(ctx context.Context, group uint64) error {
	here, err := d.txns().Confirm(ctx, d.shards[group])
	if err == nil && (!here || d.member != nil && d.engineOf(group).host().Stalled()) {
		return errNobody
	}
	return err
}

// writersOf returns the prepared transactions that write to a part of a table, or drop it.
func writersOf(ctx context.Context, v view, id partID) ([]txn.Holder, error) {
	from, to := txn.SlotsAt(id.Group, v.level())
	prefix := txn.Prefix(from, id.Table)
	rows := txn.Scan{From: prefix, To: txn.After(prefix), More: to - from}
	mark := txn.Read{Key: txn.MarkKey(id.Group, id.Table)}
	return v.writers(ctx, &txn.Entry{Reads: []txn.Read{mark}, Scans: []txn.Scan{rows}})
}

// resolveWriters applies the writes that are committed, but whose coordinator has died before it told this group.
// Errors are ignored: the next read tries again.
func (d *database) resolveWriters(ctx context.Context, group uint64, writers []txn.Holder, ages []time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for i, h := range writers {
		switch {
		case ages[i] >= abortAfter:
			_, _ = d.txns().End(ctx, h, group)
		case ages[i] >= resolveAfter:
			_, _ = d.txns().Undecided(ctx, group, []txn.Holder{h})
		}
	}
}

// doubtReplica is called when the replica here may have stopped following its group. It does not block.
func (d *database) doubtReplica(group uint64) {
	d.engineOf(group).copies.journals.doubt(func(id partID) bool { return id.Group == group })
}

// doubtDisk is doubtReplica for all groups on the disk.
func (d *database) doubtDisk() { d.copies.journals.doubt(func(partID) bool { return true }) }

// readerDisconnected is called when the connection to a node has closed.
func (d *database) readerDisconnected(node banyan.Atom) {
	for _, e := range d.engines() {
		e.copies.journals.disconnected(node)
	}
}

// prompt makes the feed on another node read again. It does not block. The call is repeated until it is answered, or
// the connection closes, which the feed also takes for a prompt.
func (m *member) prompt(node banyan.Atom, id partID) {
	m.run(func(ctx context.Context) {
		to := banyan.At[*rpcServer](rpcName, node)
		for failures := 0; slices.Contains(m.node.Nodes(), node); failures++ {
			_, err := banyan.Call(banyan.NoConnect(m.node.Context(ctx)), to, promptCall{id})
			if err == nil || m.db.rest(ctx, journalBackoff(failures)) != nil {
				return
			}
			// Its database has closed, or its next server prompts all feeds when it starts.
			if errors.Is(err, banyan.ErrNoProcess) {
				return
			}
		}
	})
}

// castPeer sends a cast that may be lost.
func (m *member) castPeer[N banyan.Note[*rpcServer]](node banyan.Atom, n N) {
	_ = banyan.Cast(banyan.NoConnect(banyan.NoWait(m.ctx)), banyan.At[*rpcServer](rpcName, node), n)
}

// promptCall makes a feed read a journal again.
type promptCall struct{ ID partID }

// Call implements banyan.Query.
func (q promptCall) Call(d *rpcServer, _ *banyan.Self) (bool, error) {
	d.m.db.feeds.prompt(q.ID)
	return true, nil
}

// promptCast is the promptCall of 116a1a9d.
type promptCast struct{ ID partID }

// Cast implements banyan.Note.
func (n promptCast) Cast(d *rpcServer, _ *banyan.Self) error {
	d.m.db.feeds.prompt(n.ID)
	return nil
}

// releaseCast says that a node no longer reads a journal. If it is lost, the reader expires after the next write.
type releaseCast struct {
	ID   partID
	Node banyan.Atom
}

// Cast implements banyan.Note.
func (n releaseCast) Cast(d *rpcServer, _ *banyan.Self) error {
	select {
	case <-d.m.ready:
		if l := d.m.db.localOf(n.ID.Group); l != nil {
			l.copies.journals.release(n.ID, n.Node)
		}
	default: // it has no journals yet
	}
	return nil
}
