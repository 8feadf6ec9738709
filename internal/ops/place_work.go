// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

func init() {
	banyan.RegisterCall[outboxQuery]("%place.outboxQuery")
	banyan.RegisterCall[jobsQuery]("%place.jobsQuery")
	banyan.RegisterCall[workQuery]("%place.workQuery")
	banyan.RegisterCall[pauseQuery]("%place.pauseJobs")
}

// AllWork is place.AllWork.
const AllWork = "*"

// MaxWork bounds a WorkList.
const MaxWork = 1000

// OutboxStats holds one node's statistics of posts, jobs and reminders.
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
	// Uncounted is set from the node's start until it has counted the dead letters.
	Uncounted bool
	// Failing is the number of posts, jobs, reminders and undos that have failed at least eight times and are still
	// being retried. Counting stops at 1,000.
	Failing int
	// OldestJob is the largest JobStats.Oldest among the job types that are not paused. It is capped at the
	// time since the last pause or resume.
	OldestJob time.Duration
	// Paused is AllWork if all work is paused. Otherwise it is the name of the pause that a restore of
	// entities has put on their reminders, or "" if there is none.
	Paused string
}

// JobStats holds the statistics of one job type in the shards that one node holds. Add up the counts of all nodes
// to get those of the cluster. See Place.Jobs.
type JobStats struct {
	// Name is the name of the job type.
	Name string
	// Waiting counts the jobs that are due, and those that are blocked without having failed: on a client, a
	// full outbox or another build, or after place.NotNow. The count of blocked jobs has the same limits as
	// Retrying. Delayed jobs, and jobs that will place.Continue, are not counted. Running counts the jobs
	// that are running.
	Waiting, Running int
	// Oldest is the longest time that any due job has been queued in the node's memory.
	Oldest time.Duration
	// Paused reports whether the job type is paused by Place.PauseJobs.
	Paused bool
	// Retrying counts the jobs that have failed and whose next attempt is not due yet, up to 100,000 per shard
	// and priority. After a shard moves or its node restarts, a job is not counted until it fails again. A
	// canceled job is counted until it would have been due. A node with an older build reports 0.
	Retrying int
}

// WorkState is the state of an unfinished post or job.
type WorkState string

// The states of an unfinished post or job.
const (
	WorkRunning WorkState = "running" // being executed; only for jobs
	WorkWaiting WorkState = "waiting" // due, or blocked without having failed
	WorkDelayed WorkState = "delayed" // delayed by After, or a job that waits for its retry
)

// Work describes an unfinished post or job. See Place.Work.
type Work struct {
	// ID identifies the post or job. From is its sender, To the receiver of a post, Name the name of the
	// message or job type, and JSON the message or argument. From, To, Name and JSON have the same form as in
	// DeadLetter.
	ID, From, To, Name string
	JSON               string `shown:"payload"`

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
func (f WorkFilter) Matches(l DeadLetter) bool { return f.MatchesItem(l.Name, l.From, l.Error) }

// MatchesItem reports whether a post or job matches f, apart from its state.
func (f WorkFilter) MatchesItem(name, from, cause string) bool {
	kind, key, hasKey := strings.Cut(from, ":")
	isName := f.Name == "" || f.Name == name || "%"+f.Name == name
	isSender := f.From == "" || f.From == from || f.From == kind || hasKey && f.From == kind+"/"+key
	return isName && isSender && (f.Error == "" || strings.Contains(fold(cause), fold(f.Error)))
}

// Selects reports whether a state matches f.
func (f WorkFilter) Selects(s WorkState) bool { return f.State == "" || f.State == s }

// WorkList is a list of unfinished work.
type WorkList struct {
	List     []Work
	Complete bool // it has every match
}

// Outbox returns the node's statistics of posts, jobs and reminders.
func (p Place) Outbox(ctx context.Context) (OutboxStats, error) {
	return askPlace[OutboxStats](ctx, p, outboxQuery{})
}

type outboxQuery struct{}

func (outboxQuery) Call(b PlaceBackend, _ *banyan.Self) (OutboxStats, error) { return b.Outbox(), nil }

// Jobs returns the node's statistics for each job type, sorted by name. It includes the types that the node was
// started with, those of any job that it has held, and the names that are paused, such as AllWork.
func (p Place) Jobs(ctx context.Context) ([]JobStats, error) {
	return askPlace[[]JobStats](ctx, p, jobsQuery{})
}

// IsPaused reports whether jobs of a type do not start, because it or all work is paused.
func IsPaused(types []JobStats, name string) bool {
	return slices.ContainsFunc(types, func(j JobStats) bool { return j.Paused && (j.Name == name || j.Name == AllWork) })
}

type jobsQuery struct{}

func (jobsQuery) Call(b PlaceBackend, self *banyan.Self) ([]JobStats, error) { return b.Jobs(self) }

// Work returns up to limit unfinished posts and jobs that match f, from the shards that the node holds. Running
// jobs come first. A limit that is not between 1 and MaxWork means MaxWork. Reminders that are waiting, or that are
// due during a pause, are listed as posts from an entity to itself.
//
// Work scans about 50,000 stored items at most. complete reports whether the list has every match.
func (p Place) Work(ctx context.Context, f WorkFilter, limit int) (list []Work, complete bool, err error) {
	found, err := askPlace[WorkList](ctx, p, workQuery{f, limit})
	return found.List, found.Complete, err
}

type workQuery struct {
	Filter WorkFilter
	Limit  int
}

func (q workQuery) Call(b PlaceBackend, self *banyan.Self) (WorkList, error) {
	return b.Work(self, q.Filter, q.Limit)
}

func (q workQuery) Audit() audit.Action {
	return audit.Action{Name: "job pending", Object: q.Filter.Name, Polled: true}
}

// SetPaused pauses or resumes a job type in the whole cluster. The node must know the type.
func (p Place) SetPaused(ctx context.Context, job string, pause bool) error {
	_, err := askPlace[bool](ctx, p, pauseQuery{job, pause})
	return err
}

type pauseQuery struct {
	Job    string
	Paused bool
}

func (q pauseQuery) Call(b PlaceBackend, self *banyan.Self) (bool, error) {
	return b.SetPaused(self, q.Job, q.Paused)
}

func (q pauseQuery) Audit() audit.Action {
	if q.Paused {
		return audit.Action{Name: "job pause", Object: q.Job}
	}
	return audit.Action{Name: "job resume", Object: q.Job}
}
