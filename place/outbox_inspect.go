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

// OutboxStats holds one node's statistics of posts, jobs and reminders. See [Placer.Outbox].
type OutboxStats struct {
	// Posts and Jobs count the unfinished posts and jobs that are due or waiting in the shards that the node
	// holds, whether in memory or on disk. Posts also includes up to 1,000 waiting reminders.
	Posts, Jobs int
	// Oldest is how long the node has been trying to deliver the oldest of these posts.
	Oldest time.Duration
	// Delivered counts delivered posts, Ran counts successful jobs, and Failures counts failed attempts at
	// posts, jobs and reminders. All three are totals since the node started.
	Delivered, Ran, Failures uint64
	// DeadLetters is the number of dead letters, up to 1,000, in the shards that the node holds or has a
	// replica of. In a service of up to five nodes, that is every shard. The number may be a few seconds old.
	DeadLetters int
	// Failing is the number of posts, jobs, reminders and undos that have failed at least eight times and are still
	// being retried. Counting stops at 1,000.
	Failing int
	// OldestJob is the largest JobStats.Oldest among the job types that are not paused. It is capped at the
	// time since the last pause or resume.
	OldestJob time.Duration
	// Paused is [AllWork] if all work is paused. Otherwise it is the name of the pause that a restore of
	// entities has put on their reminders, or "" if there is none.
	Paused string
}

// Outbox returns this node's statistics of posts, jobs and reminders.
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

// Outbox returns the node's statistics of posts, jobs and reminders.
func (r Remote) Outbox(ctx context.Context) (OutboxStats, error) {
	stats, err := banyan.Call(ctx, r.at, outboxQuery{})
	return stats, notStarted(err)
}

type outboxQuery struct{}

func (outboxQuery) Call(s *remoteServer, _ *banyan.Self) (OutboxStats, error) {
	return s.p.Outbox(), nil
}

// JobStats holds the statistics of one job type in the shards that one node holds. Add up the counts of all nodes
// to get those of the cluster. See [Remote.Jobs].
type JobStats struct {
	// Name is the name of the job type.
	Name string
	// Waiting counts the jobs that are due, and those that are blocked without having failed: on a client, a
	// full outbox or another build, or after [NotNow]. The count of blocked jobs has the same limits as
	// Retrying. Delayed jobs, and jobs that will [Continue], are not counted. Running counts the jobs
	// that are running.
	Waiting, Running int
	// Oldest is the longest time that any due job has been queued in the node's memory.
	Oldest time.Duration
	// Paused reports whether the job type is paused by [Remote.PauseJobs].
	Paused bool
	// Retrying counts the jobs that have failed and whose next attempt is not due yet, up to 100,000 per shard
	// and priority. After a shard moves or its node restarts, a job is not counted until it fails again. A
	// canceled job is counted until it would have been due. A node with an older build reports 0.
	Retrying int
}

// Jobs returns the node's statistics for each job type, sorted by name. It includes the types that the node was
// started with, those of any job that it has held, and those that are paused.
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

// WorkState is the state of an unfinished post or job.
type WorkState string

// The states of an unfinished post or job.
const (
	WorkRunning WorkState = "running" // being executed; only for jobs
	WorkWaiting WorkState = "waiting" // due, or blocked without having failed
	WorkDelayed WorkState = "delayed" // delayed by After, or a job that waits for its retry
)

// Work describes an unfinished post or job. See [Remote.Work].
type Work struct {
	// ID identifies the post or job. From is its sender, To the receiver of a post, Name the name of the
	// message or job type, and JSON the message or argument. From, To, Name and JSON have the same form as in
	// [DeadLetter].
	ID, From, To, Name, JSON string

	State WorkState
	Node  banyan.Atom // the node that is running the job
	Time  time.Time   // the start time if running, the due time if delayed, and zero if waiting
	Named string      // the name set by the option Named, if any

	Attempts int    // the number of failed attempts
	Error    string // the error of the last attempt
}

// WorkFilter selects unfinished work or dead letters. An empty field matches everything.
type WorkFilter struct {
	Name  string    // the name of the job type or message
	From  string    // a sender, such as "wallet:ann" or "wallet/ann", or a kind
	Error string    // a substring of the last error
	State WorkState // ignored for dead letters
}

// Matches reports whether the dead letter l matches f.
func (f WorkFilter) Matches(l DeadLetter) bool { return f.matches(l.Name, l.From, l.Error) }

func (f WorkFilter) matches(name, from, cause string) bool {
	kind, key, hasKey := strings.Cut(from, ":")
	isName := f.Name == "" || f.Name == name || "%"+f.Name == name
	isSender := f.From == "" || f.From == from || f.From == kind || hasKey && f.From == kind+"/"+key
	return isName && isSender && strings.Contains(cause, f.Error)
}

func (f WorkFilter) selects(s WorkState) bool { return f.State == "" || f.State == s }

const (
	maxWorkList = 1000
	maxWorkScan = 50_000
)

// Work returns up to limit unfinished posts and jobs that match f, from the shards that the node holds. Running
// jobs come first. A limit that is not between 1 and 1,000 means 1,000. Reminders that are waiting, or that are
// due during a pause, are listed as posts from an entity to itself.
//
// Work scans about 50,000 stored items at most. complete reports whether the list has every match.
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
