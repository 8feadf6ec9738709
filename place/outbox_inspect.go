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
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/queue"
	"github.com/banyan-go/banyan/place/internal/store"
)

func init() { // they may get fields
	banyan.RegisterCall[outboxQuery]("")
	banyan.RegisterCall[jobsQuery]("")
	banyan.RegisterCall[workQuery]("")
}

// OutboxStats describes the posts, jobs and reminders of a node.
type OutboxStats struct {
	// Posts and Jobs are due or waiting in the shards that the node holds, and have not finished. That includes those
	// on disk. Up to 1,000 reminders that wait count as posts.
	Posts, Jobs int
	// Oldest is for how long the node has been trying the oldest of these posts.
	Oldest time.Duration
	// Since the node started: posts that it delivered, jobs that succeeded, and attempts at either or at a reminder
	// that failed.
	Delivered, Ran, Failures uint64
	// DeadLetters is the number, as of a few seconds ago, in the shards that the node holds or has a replica of. In a
	// service of up to five nodes these are all. Counting stops at 1,000.
	DeadLetters int
	// Failing is the number of posts, jobs, reminders and undos that have failed at least eight times and are still
	// being retried. Counting stops at 1,000.
	Failing int
	// OldestJob is the longest [JobStats.Oldest] of the types that are not paused, since the last pause or resume.
	OldestJob time.Duration
	// Paused is [AllWork] while that is paused, or else the name of a pause of reminders that a restore of keys has
	// set.
	Paused string
}

// Outbox returns the statistics of this node.
func (p *Placer) Outbox() OutboxStats {
	o := p.office
	s := OutboxStats{Delivered: o.delivered.Load(), Ran: o.ran.Load(), Failures: o.failures.Load(), DeadLetters: int(o.dead.Load()),
		Failing: o.failing.Count(), Posts: len(o.waitingReminders.list())}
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

// Outbox is [Placer.Outbox] of that node.
func (r Remote) Outbox(ctx context.Context) (OutboxStats, error) {
	stats, err := banyan.Call(ctx, r.at, outboxQuery{})
	return stats, notStarted(err)
}

type outboxQuery struct{}

func (outboxQuery) Call(s *remoteServer, _ *banyan.Self) (OutboxStats, error) {
	return s.p.Outbox(), nil
}

// JobStats describes the jobs of one type in the shards that a node holds. The sum over all nodes is the cluster's.
type JobStats struct {
	Name string
	// Waiting jobs are due, or wait without having failed: for a client, an outbox or another build, or after NotNow.
	// The latter are counted like Retrying. Jobs that are delayed or poll are not counted.
	Waiting, Running int
	// Oldest is the longest time for which a job that is due has been in the node's memory.
	Oldest time.Duration
	Paused bool
	// Retrying jobs have failed, and their next attempt is not due yet. After a shard has moved or its node has
	// restarted, its jobs count from their next failure. A canceled job counts until it would have been due. Counting
	// stops at 100,000 per shard and priority. An older build reports 0.
	Retrying int
}

// Jobs returns the job types that the node was started with, has had jobs of, or that are paused, by name.
func (r Remote) Jobs(ctx context.Context) ([]JobStats, error) {
	list, err := banyan.Call(ctx, r.at, jobsQuery{})
	return list, notStarted(err)
}

type jobsQuery struct{}

func (jobsQuery) Call(s *remoteServer, self *banyan.Self) ([]JobStats, error) {
	if !s.p.office.polls {
		return nil, nil
	}
	answerAside(self, func(ctx context.Context) ([]JobStats, error) {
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

func (o *office) jobStats(paused []string) (list []JobStats) {
	all := map[string]*JobStats{}
	of := func(name string) *JobStats {
		if all[name] == nil {
			all[name] = &JobStats{Name: name}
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

// WorkState is the state of a post or a job that has not finished.
type WorkState string

// The states of work.
const (
	WorkRunning WorkState = "running" // only jobs
	WorkWaiting WorkState = "waiting" // it is due, or waits without having failed
	WorkDelayed WorkState = "delayed" // by After, or a job until its retry
)

// Work is a post or a job that has not finished, for tools. The fields that it shares with [DeadLetter] mean the same.
type Work struct {
	ID, From, To, Name, JSON string

	State WorkState
	Node  banyan.Atom // that runs it
	Time  time.Time   // when it started, or when it will be due; zero if it is waiting
	Named string

	Attempts int // that have failed
	Error    string
}

// WorkFilter selects work or dead letters. A field that is empty matches all.
type WorkFilter struct {
	Name  string    // of the job or the message
	From  string    // a sender, such as "wallet:ann", or a kind
	Error string    // a part of the last error
	State WorkState // it does not apply to dead letters
}

// Matches reports whether f selects a dead letter.
func (f WorkFilter) Matches(l DeadLetter) bool { return f.matches(l.Name, l.From, l.Error) }

func (f WorkFilter) matches(name, from, cause string) bool {
	kind, _, _ := strings.Cut(from, ":")
	return (f.Name == "" || f.Name == name) && (f.From == "" || f.From == from || f.From == kind) && strings.Contains(cause, f.Error)
}

func (f WorkFilter) selects(s WorkState) bool { return f.State == "" || f.State == s }

const (
	maxWorkList = 1000
	maxWorkScan = 50_000
)

// Work lists up to limit, but at most 1,000, of the posts and jobs in the shards that the node holds: first the running
// ones. It also lists reminders that wait, or are due during a pause, like posts of an entity to itself. It searches
// 50,000 stored items. complete says that it has found all that match.
func (r Remote) Work(ctx context.Context, f WorkFilter, limit int) (list []Work, complete bool, err error) {
	found, err := banyan.Call(ctx, r.at, workQuery{f, limit})
	return found.List, found.Complete, notStarted(err)
}

type workQuery struct {
	Filter WorkFilter
	Limit  int
}

type workList struct {
	List     []Work
	Complete bool
}

func (m workQuery) Call(s *remoteServer, self *banyan.Self) (workList, error) {
	answerAside(self, func(ctx context.Context) (workList, error) {
		ctx, cancel := context.WithTimeout(ctx, store.Timeout*3/5) // the caller gets what has been found by then
		defer cancel()
		search := workSearch{workQuery: workQuery{m.Filter, min(positiveOr(m.Limit, maxWorkList), maxWorkList)}, listed: map[string]bool{}}
		search.Complete = true
		couriers := s.p.office.allCouriers()
		coldsort.Sort(couriers, func(a, b *courier) int { return cmp.Compare(a.stream, b.stream) })
		for _, c := range couriers {
			c.Runs(func(i store.Item, run queue.Run) {
				if e, local := run.Local.(*execution); local && e.idle.Load() {
					return // its row is listed as waiting
				}
				search.listed[i.ID] = true
				search.addItem(i, WorkRunning, run.Node, run.Began)
			})
		}
		for _, reminder := range s.p.office.waitingReminders.list() {
			search.listed[reminder.ID] = true
			search.add(reminder)
		}
		for _, c := range couriers {
			for _, start := range c.Ranges(m.Filter.Name, m.Filter.selects(WorkWaiting), m.Filter.selects(WorkDelayed)) {
				search.addRange(ctx, c, start)
			}
			if c.d.shards != 0 && s.p.office.pauses.delay(placehook.RemindersOf+c.d.name) > 0 {
				search.addOverdueReminders(ctx, c)
			}
		}
		return search.workList, nil
	})
	return workList{}, nil
}

type workSearch struct {
	workQuery
	workList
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

func describeWork(i store.Item, state WorkState) Work {
	return Work{ID: i.ID, From: i.From, To: receiverName(i.To, i.Key), Name: i.Name, JSON: shortJSON(i.Data), State: state,
		Named: i.Named, Attempts: i.Attempts, Error: i.Error}
}

func (s *workSearch) addItem(i store.Item, state WorkState, node banyan.Atom, at time.Time) {
	i = withoutStamp(i)
	if !s.Filter.matches(i.Name, i.From, i.Error) || !s.Filter.selects(state) { // before its argument is decoded
		return
	}
	w := describeWork(i, state)
	w.Node = node
	w.Time = at
	s.add(w)
}

func (s *workSearch) add(w Work) {
	switch {
	case !s.Filter.matches(w.Name, w.From, w.Error) || !s.Filter.selects(w.State):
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
				s.addItem(q.Item, WorkDelayed, "", micro(q.Due))
			} else if !s.listed[q.ID] {
				s.addItem(q.Item, WorkWaiting, "", time.Time{})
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
					s.addItem(item, WorkWaiting, "", time.Time{})
				}
			}
			cursor = due.Next()
		}
		if len(page) == 0 {
			return
		}
	}
}
