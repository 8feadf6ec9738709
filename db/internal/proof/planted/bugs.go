// SPDX-License-Identifier: Apache-2.0

package planted

import "github.com/banyan-go/banyan/internal/test/inject"

// bug returns a change of a file below db/internal.
func bug(file, correct, broken string) inject.Bug {
	return inject.Bug{File: "db/internal/" + file, Correct: correct, Broken: broken}
}

var bugs = inject.Switched{
	"AnswerEarly": bug("host/work.go", `(batch, a.sync)`, `(batch, a.sync && !BUG)`),
	"IgnoreSync/1": bug("host/work.go", `	if a.err == nil && a.probe &&`, `	if BUG {
		a.err = nil
	}
	if a.err == nil && a.probe &&`),
	"ReadAfterCommit": bug("state/apply.go", `		e.s.watcher.Applied(e.group, writes)
`, `		if BUG {
			writes = e.b.Reader()
		}
		e.s.watcher.Applied(e.group, writes)
`),
	"KeepTail": bug("raftlog/batch.go", `	if last < l.written {`, `	if last < l.written && !BUG {`),
	"VoteTwice": bug("host/work.go", `			continue
		}
`, `			continue
		}
		if BUG && (m.GetType() == pb.MsgVoteResp || m.GetType() == pb.MsgPreVoteResp) && m.GetReject() {
			m = &pb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term}
		}
`),
	// Not a bug itself: a panic that one causes must not stop the search for a wrong answer.
	"every bug": bug("host/turn.go", `			panic(v) // nothing from outside gets here: it is a bug of this package's
`, `			r.lose(c, fmt.Sprint(v))
`),
	"ReadTooSoon": bug("host/turn.go", `r.commit < r.own) {`, `r.commit < r.own) && !BUG {`),
	"ForgetTerm": bug("host/turn.go", `	if write.Term != nil {
`, `	if write.Term != nil && !(BUG && len(write.GetEntries()) == 0) {
`),
	"ForgetVote": bug("host/turn.go", `Commit: write.GetCommit(), Lead: r.lead}
`, `Commit: write.GetCommit(), Lead: r.lead}
		if BUG {
			it.write.Hard.Vote = 0
		}
`),
	"ReadEarly": bug("host/turn.go", `if q.at.Index != 0 && r.has(q.at) {`, `if q.at.Index != 0 && (r.has(q.at) || BUG) {`),
	"AnswerTwice": bug("host/propose.go", `	c.hand(r, c.seq, nil, done)
`, `	c.hand(r, c.seq, nil, done)
	if BUG {
		r.proposed = append(r.proposed, proposal{&pb.Entry{Data: e.GetData()}, c.seq})
	}
`),
	"ApplyUncommitted": bug("host/propose.go", `	c.hand(r, c.seq, nil, done)
`, `	c.hand(r, c.seq, nil, done)
	if BUG {
		if done := r.waiters[c.seq]; done != nil {
			delete(r.waiters, c.seq)
			done(Result{})
		}
	}
`),
	"ReadHere": bug("host/propose.go", `	r.asking = append(r.asking, &read{done: done})
`, `	if BUG {
		done(nil)
		return
	}
	r.asking = append(r.asking, &read{done: done})
`),
	"QuorumOfAnyTerm": bug("host/quorumread.go", `m.Term != p.term {`, `m.Term != p.term && !BUG {`),
	"QuorumOfHalf": bug("host/quorumread.go", `	return bits.OnesCount64(set) >`, `	if BUG && set != 0 && bits.OnesCount64(set) == len(p.conf.GetVoters())/2 {
		return true
	}
	return bits.OnesCount64(set) >`),
	"QuorumByCommit": bug("host/quorumread.go", `	return r.seen, false
`, `	if BUG {
		return r.commit, false
	}
	return r.seen, false
`),
	"QuorumNotApplied": bug("host/quorumread.go", `case r.has(at):`, `case r.has(at) || BUG:`),
	"CurrentAnyIndex":  bug("twophase/reading.go", `return c.Current && c.Index == index`, `return c.Current && c.Index == index || BUG`),
	"CutTooFar/1": bug("host/maintain.go", `	if c.flushing ||`, `	if BUG {
		for _, r := range c.order {
			c.cut(r)
		}
	}
	if c.flushing ||`),
	"CutTooFar/2": bug("host/maintain.go", `	c.cutTo(r, min(to, r.durable)) // R2
`, `	limit := r.durable
	if BUG {
		limit = r.applied.Index
	}
	c.cutTo(r, min(to, limit))
`),
	"SnapshotKeepsLog/1": bug("host/install.go", `	it.write.Installed = &at
`, `	if !BUG {
		it.write.Installed = &at
	}
`),
	"SnapshotKeepsLog/2": bug("host/core.go", `	start, last := log.Start(), log.Last()
`, `	start, last := log.Start(), log.Last()
	if BUG {
		return "", nil // it would be found here, before it does harm
	}
`),
	"KeepNote/1":      bug("host/core.go", `NotInstalled: true}`, `NotInstalled: !BUG}`),
	"KeepNote/2":      bug("host/core.go", `	if at.Index < log.Start().Index || at.Index > log.Last().Index {`, `	if at.Index < log.Start().Index || at.Index > log.Last().Index || BUG {`),
	"TrustIdentity/1": bug("host/receive.go", `m.ToStore != c.cfg.Log.ID() {`, `m.ToStore != c.cfg.Log.ID() && !BUG {`),
	"TrustIdentity/2": bug("host/receive.go", `m.Kind != KindChunk || m.ToStore == 0 {`, `m.Kind != KindChunk || m.ToStore == 0 && !BUG {`),
	"HearTwins": bug("host/peer.go", `	if p.up && p.origin != f.Origin {
`, `	if p.up && p.origin != f.Origin && !BUG {
`),
	"IndexApart/1": bug("host/apply.go", `	a.results = changes
`, `	a.results = changes
	if BUG {
		return a.c.cfg.State.MarkApart(a.r.group, before)
	}
`),
	"IndexApart/2": bug("host/apply.go", `	for _, e := range a.entries {
`, `	before := a.r.laneAt
	for _, e := range a.entries {
		before = a.r.laneAt
`),
	"JointByHalf": bug("host/apply.go", `	a.changes = append(a.changes, cc)
`, `	a.changes = append(a.changes, cc)
	if BUG && conf.Joint() {
		leave := &pb.ConfChangeV2{}
		if conf, err = conf.After(leave, nil); err != nil {
			return nil, err
		}
		a.changes = append(a.changes, leave)
	}
`),
	"IgnoreSync/2": bug("host/apply.go", `	if a.err != nil {`, `	if a.err != nil && !BUG {`),
	"IndexApart/3": bug("state/apply.go", `func (s *Store) mark(b *pebble.Batch,`, `// MarkApart writes an applied index in a batch of its own.
func (s *Store) MarkApart(group uint64, at Applied) error {
	b := s.db.NewBatch()
	defer b.Close()
	if err := s.mark(b, group, at); err != nil {
		return err
	}
	return s.commit(b)
}

func (s *Store) mark(b *pebble.Batch,`),
	"ForgetLocks": bug("txn/prepare.go", `	err := s.wanted(`, `	if BUG {
		return nil
	}
	err := s.wanted(`),
	"DropRecord": bug("txn/machine.go", `	return out, s.raise(low)`, `	if BUG && e.Kind == KindDecide {
		return out, w.Delete(outcomeKey(group, e.Session, e.Seq), nil)
	}
	return out, s.raise(low)`),
	"ForgetSession": bug("txn/machine.go", `		if known {
			return before, nil
		}
		return s.begin()
	case KindPrepare, KindHold:`, `		if known && !BUG {
			return before, nil
		}
		return s.begin()
	case KindPrepare, KindHold:`),
	"SurelyNot": bug("twophase/coordinator.go", `open = true`, `open = !BUG`),
	"PassLock": bug("twophase/view.go", `	for _, h := range writers {`, `	if BUG {
		return all, nil
	}
	for _, h := range writers {`),
	"AbortCommitted": bug("twophase/settle.go", `verdict == txn.Committed)`, `verdict == txn.Committed && !BUG)`),
	"ForgetRecord/1": bug("twophase/settle.go", `return c.EndAll(ctx, groups[i], mine) })`, `
		if BUG {
			return nil
		}
		return c.EndAll(ctx, groups[i], mine)
	})`),
	"ForgetUnsealed": bug("twophase/settle.go", `			_, err := c.proposeIn(`, `			if BUG {
				return nil
			}
			_, err := c.proposeIn(`),
	"ForgetRecord/2": bug("twophase/settle.go", `out.Verdict != txn.Committed {`, `out.Verdict != txn.Committed && !BUG {`),
	"AnswerBeforeRecord": bug("twophase/commit.go", `	out, err = c.decide(ctx, record, id)
`, `	if BUG {
		c.Later(func(ctx context.Context) error {
			if _, err := c.decide(ctx, record, id); err != nil {
				return err
			}
			return c.closeMany(ctx, others, record, id)
		})
		return out, known, nil
	}
	out, err = c.decide(ctx, record, id)
`),
	"CommitAnyway": bug("twophase/commit.go", `case err != nil || out.Verdict != txn.Committed:`, `case err != nil || out.Verdict != txn.Committed && !BUG:`),
	"NoDrift": bug("lease/config.go", `func (c *Config) held(support time.Duration) time.Duration {
`, `func (c *Config) held(support time.Duration) time.Duration {
	if BUG {
		return support
	}
`),
	"OldVoters":      bug("lease/voter.go", `m.Conf < v.floor ||`, `m.Conf < v.floor && !BUG ||`),
	"SupportGranted": bug("lease/voter.go", `granted {`, `granted && !BUG {`),
	"NoWait/1":       bug("lease/voter.go", `now < v.forgets {`, `now < v.forgets && !BUG {`),
	"NoWait/2": bug("lease/voter.go", `	until := now + c.cfg.Support
`, `	until := now + c.cfg.Support
	if BUG {
		until = now
	}
`),
	"GrantEarly": bug("lease/voter.go", `case !c.ended(now, m.Life):`, `case !c.ended(now, m.Life) && !BUG:`),
	"ForgetGrant": bug("lease/voter.go", `	c.dirty = true
	c.sendSaved(grant)
`, `	c.dirty = !BUG
	c.sendSaved(grant)
`),
	"FromAck": bug("lease/holder.go", `	h.ends[m.From] = max(h.ends[m.From], s.at+c.cfg.held(max(m.TTL, c.cfg.TTL)))
`, `	at := s.at
	if BUG {
		at = now
	}
	h.ends[m.From] = max(h.ends[m.From], at+c.cfg.held(max(m.TTL, c.cfg.TTL)))
`),
	"StraightMove": bug("lease/move.go", `		lists := [][]uint64{conf.Lists[0], c.want}
`, `		lists := [][]uint64{conf.Lists[0], c.want}
		if BUG {
			lists = lists[1:]
		}
`),
	"HastyMove": bug("lease/move.go", `c.move.since+c.cfg.forgotten(support) {`, `c.move.since+c.cfg.forgotten(support) && !BUG {`),
	"Minority": bug("lease/down.go", `func (c *Core) half(is func(uint64) bool) bool {
`, `func (c *Core) half(is func(uint64) bool) bool {
	if BUG {
		for _, l := range c.view.Conf.Lists {
			if count(l, is) < len(l)/2 {
				return false
			}
		}
		return true
	}
`),
	"AcrossRounds": bug("lease/down.go", `m.Num != b.round {`, `m.Num != b.round && !BUG {`),
}
