// SPDX-License-Identifier: Apache-2.0

package planted

// edits put the bugs into the code. Each text stands once in its file.
var edits = []edit{
	{"host/work.go", `	a.err = a.store.Commit(batch, a.sync)
`, `	if a.err = a.store.Commit(batch, a.sync && !isPlanted("AnswerEarly")); isPlanted("IgnoreSync") {
		a.err = nil
	}
`},
	{"raftlog/batch.go", `	if last < l.written {`, `	if last < l.written && !isPlanted("KeepTail") {`},
	{"host/work.go", `			continue
		}
`, `			continue
		}
		if isPlanted("VoteTwice") && (m.GetType() == pb.MsgVoteResp || m.GetType() == pb.MsgPreVoteResp) && m.GetReject() {
			m = &pb.Message{Type: m.Type, To: m.To, From: m.From, Term: m.Term}
		}
`},
	{"host/turn.go", `			panic(v) // nothing from outside gets here: it is a bug of this package's
`, `			r.lose(c, fmt.Sprint(v))
`},
	{"host/turn.go", `r.commit < r.own) {`, `r.commit < r.own) && !isPlanted("ReadTooSoon") {`},
	{"host/turn.go", `	if write.Term != nil {
`, `	if write.Term != nil && !(isPlanted("ForgetTerm") && len(write.GetEntries()) == 0) {
`},
	{"host/turn.go", `Commit: write.GetCommit(), Lead: r.lead}
`, `Commit: write.GetCommit(), Lead: r.lead}
		if isPlanted("ForgetVote") {
			it.write.Hard.Vote = 0
		}
`},
	{"host/turn.go", `if q.at.Index != 0 && r.has(q.at) {`, `if q.at.Index != 0 && (r.has(q.at) || isPlanted("ReadEarly")) {`},
	{"host/propose.go", `	c.hand(r, c.seq, nil, done)
`, `	c.hand(r, c.seq, nil, done)
	if isPlanted("AnswerTwice") {
		r.proposed = append(r.proposed, proposal{&pb.Entry{Data: e.GetData()}, c.seq})
	}
	if isPlanted("ApplyUncommitted") {
		if done := r.waiters[c.seq]; done != nil {
			delete(r.waiters, c.seq)
			done(Result{})
		}
	}
`},
	{"host/propose.go", `	r.asking = append(r.asking, &read{done: done})
`, `	if isPlanted("ReadHere") {
		done(nil)
		return
	}
	r.asking = append(r.asking, &read{done: done})
`},
	{"host/maintain.go", `	if c.flushing ||`, `	if isPlanted("CutTooFar") {
		for _, r := range c.order {
			c.cut(r)
		}
	}
	if c.flushing ||`},
	{"host/maintain.go", `	c.cutTo(r, min(to, r.durable)) // R2
`, `	limit := r.durable
	if isPlanted("CutTooFar") {
		limit = r.applied.Index
	}
	c.cutTo(r, min(to, limit))
`},
	{"host/install.go", `	it.write.Installed = &at
`, `	if !isPlanted("SnapshotKeepsLog") {
		it.write.Installed = &at
	}
`},
	{"host/core.go", `	start, last := log.Start(), log.Last()
`, `	start, last := log.Start(), log.Last()
	if isPlanted("SnapshotKeepsLog") {
		return "", nil // it would be found here, before it does harm
	}
`},
	{"host/core.go", `NotInstalled: true}`, `NotInstalled: !isPlanted("KeepNote")}`},
	{"host/core.go", `	if at.Index < log.Start().Index || at.Index > log.Last().Index {`, `	if at.Index < log.Start().Index || at.Index > log.Last().Index || isPlanted("KeepNote") {`},
	{"host/receive.go", `m.ToStore != c.cfg.Log.ID() {`, `m.ToStore != c.cfg.Log.ID() && !isPlanted("TrustIdentity") {`},
	{"host/receive.go", `m.Kind != KindChunk || m.ToStore == 0 {`, `m.Kind != KindChunk || m.ToStore == 0 && !isPlanted("TrustIdentity") {`},
	{"host/peer.go", `	if p.up && p.origin != f.Origin {
`, `	if p.up && p.origin != f.Origin && !isPlanted("HearTwins") {
`},
	{"host/apply.go", `	a.results = changes
`, `	a.results = changes
	if isPlanted("IndexApart") {
		return a.c.cfg.State.MarkApart(a.r.group, before)
	}
`},
	{"host/apply.go", `	for _, e := range a.entries {
`, `	before := a.r.laneAt
	for _, e := range a.entries {
		before = a.r.laneAt
`},
	{"host/apply.go", `	a.changes = append(a.changes, cc)
`, `	a.changes = append(a.changes, cc)
	if isPlanted("JointByHalf") && conf.Joint() {
		leave := &pb.ConfChangeV2{}
		if conf, err = conf.After(leave, nil); err != nil {
			return nil, err
		}
		a.changes = append(a.changes, leave)
	}
`},
	{"host/apply.go", `	if a.err != nil {`, `	if a.err != nil && !isPlanted("IgnoreSync") {`},
	{"state/apply.go", `func (s *Store) mark(b *pebble.Batch,`, `// MarkApart writes an applied index in a batch of its own.
func (s *Store) MarkApart(group uint64, at Applied) error {
	b := s.db.NewBatch()
	defer b.Close()
	if err := s.mark(b, group, at); err != nil {
		return err
	}
	return s.commit(b)
}

func (s *Store) mark(b *pebble.Batch,`},
	{"txn/prepare.go", `	err := s.wanted(`, `	if isPlanted("ForgetLocks") {
		return nil
	}
	err := s.wanted(`},
	{"txn/machine.go", `	return out, s.raise(low)`, `	if isPlanted("DropRecord") && e.Kind == KindDecide {
		return out, w.Delete(outcomeKey(group, e.Session, e.Seq), nil)
	}
	return out, s.raise(low)`},
	{"txn/machine.go", `		if known {
			return before, nil
		}
		return s.begin()
	case KindPrepare, KindHold:`, `		if known && !isPlanted("ForgetSession") {
			return before, nil
		}
		return s.begin()
	case KindPrepare, KindHold:`},
	{"twophase/coordinator.go", `open = true`, `open = !isPlanted("SurelyNot")`},
	{"twophase/view.go", `	for _, h := range writers {`, `	if isPlanted("PassLock") {
		return all, nil
	}
	for _, h := range writers {`},
	{"twophase/settle.go", `verdict == txn.Committed)`, `verdict == txn.Committed && !isPlanted("AbortCommitted"))`},
	{"twophase/settle.go", `return c.EndAll(ctx, groups[i], mine) })`, `
		if isPlanted("ForgetRecord") {
			return nil
		}
		return c.EndAll(ctx, groups[i], mine)
	})`},
	{"twophase/settle.go", `			_, err := c.proposeIn(`, `			if isPlanted("ForgetUnsealed") {
				return nil
			}
			_, err := c.proposeIn(`},
	{"twophase/settle.go", `out.Verdict != txn.Committed {`, `out.Verdict != txn.Committed && !isPlanted("ForgetRecord") {`},
	{"twophase/commit.go", `	out, err = c.decide(ctx, record, id)
`, `	if isPlanted("AnswerBeforeRecord") {
		c.Later(func(ctx context.Context) error {
			if _, err := c.decide(ctx, record, id); err != nil {
				return err
			}
			return c.closeMany(ctx, others, record, id)
		})
		return out, known, nil
	}
	out, err = c.decide(ctx, record, id)
`},
	{"twophase/commit.go", `case err != nil || out.Verdict != txn.Committed:`, `case err != nil || out.Verdict != txn.Committed && !isPlanted("CommitAnyway"):`},
	{"lease/config.go", `func (c *Config) held(support time.Duration) time.Duration {
`, `func (c *Config) held(support time.Duration) time.Duration {
	if isPlanted("NoDrift") {
		return support
	}
`},
	{"lease/voter.go", `m.Conf < v.floor ||`, `m.Conf < v.floor && !isPlanted("OldVoters") ||`},
	{"lease/voter.go", `granted {`, `granted && !isPlanted("SupportGranted") {`},
	{"lease/voter.go", `now < v.forgets {`, `now < v.forgets && !isPlanted("NoWait") {`},
	{"lease/voter.go", `	until := now + c.cfg.Support
`, `	until := now + c.cfg.Support
	if isPlanted("NoWait") {
		until = now
	}
`},
	{"lease/voter.go", `case !c.ended(now, m.Life):`, `case !c.ended(now, m.Life) && !isPlanted("GrantEarly"):`},
	{"lease/voter.go", `	c.dirty = true
	c.sendSaved(grant)
`, `	c.dirty = !isPlanted("ForgetGrant")
	c.sendSaved(grant)
`},
	{"lease/holder.go", `	h.ends[m.From] = max(h.ends[m.From], s.at+c.cfg.held(max(m.TTL, c.cfg.TTL)))
`, `	at := s.at
	if isPlanted("FromAck") {
		at = now
	}
	h.ends[m.From] = max(h.ends[m.From], at+c.cfg.held(max(m.TTL, c.cfg.TTL)))
`},
	{"lease/move.go", `		lists := [][]uint64{conf.Lists[0], c.want}
`, `		lists := [][]uint64{conf.Lists[0], c.want}
		if isPlanted("StraightMove") {
			lists = lists[1:]
		}
`},
	{"lease/move.go", `c.move.since+c.cfg.forgotten(support) {`, `c.move.since+c.cfg.forgotten(support) && !isPlanted("HastyMove") {`},
	{"lease/down.go", `func (c *Core) half(is func(uint64) bool) bool {
`, `func (c *Core) half(is func(uint64) bool) bool {
	if isPlanted("Minority") {
		for _, l := range c.view.Conf.Lists {
			if count(l, is) < len(l)/2 {
				return false
			}
		}
		return true
	}
`},
	{"lease/down.go", `m.Num != b.round {`, `m.Num != b.round && !isPlanted("AcrossRounds") {`},
}
