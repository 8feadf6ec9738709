// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Outbox returns this node's statistics of posts, jobs and reminders.
func (internals) Outbox(p *Placer) ops.OutboxStats {
	o := p.office
	s := ops.OutboxStats{Delivered: o.delivered.Load(), Ran: o.ran.Load(), Failures: o.failures.Load(), DeadLetters: int(o.dead.Load()),
		Uncounted: o.polls && !o.counted.Load(), Failing: o.failing.Count(), Posts: len(o.waitingReminders.list())}
	for _, c := range o.usedCouriers() {
		n, oldest := c.Posts()
		s.Posts, s.Oldest = s.Posts+n, max(s.Oldest, oldest)
	}
	for _, j := range o.jobStats(o.pauses.known()) {
		s.Jobs += j.Waiting + j.Running
		if !j.Paused {
			s.OldestJob = max(s.OldestJob, j.Oldest)
		}
	}
	o.pauses.mu.Lock()
	defer o.pauses.mu.Unlock()
	for _, name := range slices.Backward(o.pauses.names) {
		if name == AllWork || strings.HasPrefix(name, placehook.RemindersOf) {
			s.Paused = name
		}
	}
	if s.Paused == AllWork {
		s.OldestJob = 0
	}
	s.OldestJob = min(s.OldestJob, time.Since(o.pauses.since))
	return s
}

// usedCouriers is for statistics, which are read every second. Most shards never have a post or a job.
func (o *office) usedCouriers() (list []*courier) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range o.couriers {
		if c.Used() {
			list = append(list, c)
		}
	}
	return list
}

func (o *office) allCouriers() []*courier {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.AppendSeq(make([]*courier, 0, len(o.couriers)), maps.Values(o.couriers))
}

func (s *remoteServer) Outbox() ops.OutboxStats {
	return internals{}.Outbox(s.p)
}

func (s *remoteServer) Jobs(self *banyan.Self) ([]ops.JobStats, error) {
	if !s.p.office.polls {
		return nil, nil
	}
	answerAside(self, func(ctx context.Context) ([]ops.JobStats, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		paused, err := s.p.store.Paused(ctx)
		if err != nil { // the numbers matter most when the database is slow
			paused = s.p.office.pauses.known()
		}
		return s.p.office.jobStats(paused), nil
	})
	return nil, nil
}

func (o *office) jobStats(paused []string) (list []ops.JobStats) {
	all := map[string]*ops.JobStats{}
	of := func(name string) *ops.JobStats {
		if all[name] == nil {
			all[name] = &ops.JobStats{Name: name}
		}
		return all[name]
	}
	for name := range o.jobs {
		of(name)
	}
	for _, name := range paused {
		of(name).Paused = true
	}
	for _, c := range o.usedCouriers() {
		c.Jobs(func(job string, waiting, running int) {
			j := of(job)
			j.Waiting, j.Running = j.Waiting+waiting, j.Running+running
		})
		c.Retrying(func(job string, n int) { of(job).Retrying += n })
	}
	for _, r := range o.runners.Range {
		r := r.(*jobRunner)
		j := of(r.name)
		r.mu.Lock()
		for _, jobs := range r.queue.Lanes() {
			j.Oldest = max(j.Oldest, time.Since(jobs[0].Since))
		}
		r.mu.Unlock()
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		o.executor.addIdle(all[name])
		list = append(list, *all[name])
	}
	return list
}

const maxWorkScan = 50_000

func (s *remoteServer) Work(self *banyan.Self, f ops.WorkFilter, limit int) (ops.WorkList, error) {
	answerAside(self, func(ctx context.Context) (ops.WorkList, error) {
		ctx, cancel := context.WithTimeout(ctx, store.Timeout*3/5) // the caller gets what has been found by then
		defer cancel()
		search := workSearch{Filter: f, Limit: min(positiveOr(limit, ops.MaxWork), ops.MaxWork), listed: map[string]bool{}}
		search.Complete = true
		couriers := s.p.office.allCouriers()
		coldsort.Sort(couriers, func(a, b *courier) int { return cmp.Compare(a.stream, b.stream) })
		for _, c := range couriers {
			c.Runs(func(i store.Item, run queue.Run) {
				if e, local := run.Local.(*execution); local && e.idle.Load() {
					return // its row is listed as waiting
				}
				search.listed[i.ID] = true
				search.addItem(i, ops.WorkRunning, run.Node, run.Began)
			})
		}
		for _, reminder := range s.p.office.waitingReminders.list() {
			search.listed[reminder.ID] = true
			search.add(reminder)
		}
		for _, c := range couriers {
			for _, start := range c.Ranges(f.Name, f.Selects(ops.WorkWaiting), f.Selects(ops.WorkDelayed)) {
				search.addRange(ctx, c, start)
			}
			if c.d.shards != 0 && s.p.office.pauses.delay(placehook.RemindersOf+c.d.name) > 0 {
				search.addOverdueReminders(ctx, c)
			}
		}
		return search.WorkList, nil
	})
	return ops.WorkList{}, nil
}

type workSearch struct {
	Filter ops.WorkFilter
	Limit  int
	ops.WorkList
	listed  map[string]bool // the ids of running jobs and waiting reminders
	scanned int
}

// withoutStamp returns an item as operators know it: with the name and the data of the program's own message.
func withoutStamp(i store.Item) store.Item {
	if m, err := unwrapOnce(i.Name, i.Fields, i.Data); err == nil {
		i.Name = m.Name
		i.Fields = m.Fields
		i.Data = m.Data
	}
	return i
}

func describeWork(i store.Item, state ops.WorkState) ops.Work {
	return ops.Work{ID: i.ID, From: i.From, To: receiverName(i.To, i.Key), Name: i.Name, JSON: shortJSON(i.Data), State: state,
		Named: i.Named, Attempts: i.Attempts, Error: i.Error}
}

func (s *workSearch) addItem(i store.Item, state ops.WorkState, node banyan.Atom, at time.Time) {
	i = withoutStamp(i)
	if !s.Filter.MatchesItem(i.Name, i.From, i.Error) || !s.Filter.Selects(state) { // before its argument is decoded
		return
	}
	w := describeWork(i, state)
	w.Node = node
	w.Time = at
	s.add(w)
}

func (s *workSearch) add(w ops.Work) {
	switch {
	case !s.Filter.MatchesItem(w.Name, w.From, w.Error) || !s.Filter.Selects(w.State):
	case len(s.List) == s.Limit:
		s.Complete = false
	default:
		s.List = append(s.List, w)
	}
}

// addRange adds the ready items, the delayed ones, or those of one queue of the backlog.
func (s *workSearch) addRange(ctx context.Context, c *courier, start store.Key) {
	for from := start; s.Complete; {
		page, err := c.t.store.Items(ctx, from, queue.Page)
		s.scanned += len(page)
		if err != nil || s.scanned > maxWorkScan {
			s.Complete = false
		}
		if err != nil || len(page) == 0 {
			return
		}
		for _, q := range page {
			if start == store.FirstReady && q.Seq() == "" || q.Waits() && q.Queue().First() != start {
				return
			}
			from = q.Row.Next()
			if q.Named != "" {
				if holder, err := c.t.store.Item(ctx, c.NameRow(q.Item)); err == nil && !holder.Names(q.Item) {
					continue
				}
			}
			if !q.Waits() && q.Seq() == "" && q.BlockedSince == 0 {
				s.addItem(q.Item, ops.WorkDelayed, "", micro(q.Due))
			} else if !s.listed[q.ID] {
				s.addItem(q.Item, ops.WorkWaiting, "", time.Time{})
			}
		}
	}
}

// addOverdueReminders adds the reminders that wait for the end of a pause.
func (s *workSearch) addOverdueReminders(ctx context.Context, c *courier) {
	now, at := c.p.clock.Now().UnixMicro(), c.t.store.Address()
	for cursor := store.FirstWake; s.Complete; {
		page, err := c.t.store.Due(ctx, cursor, queue.Page)
		s.scanned += len(page)
		s.Complete = err == nil && s.scanned <= maxWorkScan
		for _, due := range page {
			if due.At > now || !s.Complete {
				return
			}
			reminders, err := c.t.store.Reminders(ctx, due.Key)
			s.Complete = err == nil
			for _, r := range reminders {
				if item := reminderItem(c.d.name, due.Key, at, r, time.Time{}); r.At <= now && !s.listed[item.ID] {
					item.Named, _ = splitReminder(r)
					s.addItem(item, ops.WorkWaiting, "", time.Time{})
				}
			}
			cursor = due.Next()
		}
		if len(page) == 0 {
			return
		}
	}
}
