// SPDX-License-Identifier: Apache-2.0

package entityview

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan/internal/latency"
)

// Source reads the entities, jobs and dead letters of a cluster. No method starts an entity, and none takes longer
// with the number of keys. via is the node to ask; "" is the local one.
type Source interface {
	// Indexes returns the indexes of a kind.
	Indexes(ctx context.Context, via, kind string) ([]Index, error)
	// Keys returns, in order, up to limit stored keys that begin with prefix and are greater than after.
	Keys(ctx context.Context, via, kind, prefix, after string, limit int) ([]string, error)
	// Status returns where the entity of a key runs.
	Status(ctx context.Context, via, kind, key string) (Status, error)
	// Stored returns what is committed for a key.
	Stored(ctx context.Context, via, kind, key string) (Stored, error)
	// Logs returns the names of the logs of a kind.
	Logs(ctx context.Context, via, kind string) ([]string, error)
	// Log returns up to limit entries of a key that are older than cursor, or the latest if that is "".
	Log(ctx context.Context, via, kind, log, key, cursor string, limit int) (LogPage, error)
	// Consumers returns the consumers of logs by kind, log and name, merged over the nodes that answer
	// before ctx is done.
	Consumers(ctx context.Context, nodes []string) ([]Consumer, []Silent)
	// Duplicates returns up to MaxDuplicates values of unique indexes that several entities have.
	Duplicates(ctx context.Context, via, kind string) ([]Duplicate, error)
	// DeadLetters returns up to limit dead letters that match. With an error, it returns those read before it.
	DeadLetters(ctx context.Context, via string, f Filter, limit int) ([]DeadLetter, error)
	// RetryDeadLetter sends a post, or runs a job, again.
	RetryDeadLetter(ctx context.Context, via, id string) error
	// DiscardDeadLetter deletes a dead letter.
	DiscardDeadLetter(ctx context.Context, via, id string) error
	// Jobs returns the job types by name, summed over the nodes that answer before ctx is done.
	Jobs(ctx context.Context, nodes []string) ([]JobType, []Silent)
	// Work returns up to limit posts and jobs of the nodes that answer before ctx is done.
	Work(ctx context.Context, nodes []string, f Filter, limit int) (WorkList, []Silent)
	// SetPaused pauses or resumes a job type in the whole cluster. It tries the nodes until one knows the type.
	SetPaused(ctx context.Context, nodes []string, job string, paused bool) error
	// Latencies returns the recent latencies of all nodes, and the nodes that did not answer.
	Latencies(ctx context.Context, via string) (reports []latency.Report, silent []string, err error)
}

var (
	// ErrUnknownKind means that no node declares the kind.
	ErrUnknownKind = errors.New("unknown kind")
	// ErrUnknownJob means that no node has the job type.
	ErrUnknownJob = errors.New("no such job type")
	// ErrResolved means that a dead letter does not exist, usually because it has been retried or discarded.
	ErrResolved = errors.New("no such dead letter")
	// ErrNotSaved means that the states of a kind cannot be read from the database.
	ErrNotSaved = errors.New("the kind has no readable state in the database")
)

// Provider gives a Source to the type that embeds it. It has no exported methods or fields to promote.
type Provider struct{ s Source }

// Provide returns a Provider of s.
func Provide(s Source) Provider { return Provider{s} }

func (p Provider) source() Source { return p.s }

// Of returns the Source of a storage that embeds a Provider, or nil.
func Of(storage any) Source { // an introspect.Storage, which this package may not import
	if p, ok := storage.(interface{ source() Source }); ok {
		return p.source()
	}
	return nil
}

// Index is the build progress of an index.
type Index struct {
	Name string
	// Built is the number of Shards in which the index is complete. They are equal, and may be 0, once it is ready.
	Built, Shards int
}

// Status describes the process of an entity.
type Status struct {
	Node        string // that holds the shard; "" if none does
	Shard       int
	Status      string
	PID         string // PID, Started, Messages and Queue are zero unless the process runs
	Started     time.Time
	Messages    uint64
	Queue       int
	LastError   string
	LastErrorAt time.Time
}

// Stored is what is committed for a key.
type Stored struct {
	Version   string // a hash of the state; "" if no state is stored
	JSON      []byte
	Problem   string // why JSON is not the whole state
	Changed   time.Time
	Reminders []Scheduled
	Outbox    []Scheduled // the first MaxOutbox
}

// Limits of package place.
const (
	MaxKey    = 200 // bytes
	MaxOutbox = 100 // posts and jobs that it returns for one entity
)

// Scheduled is a reminder, a post or a job.
type Scheduled struct {
	Name    string // of a reminder or a job, or the receiver of a post
	Message string // "" for a job
	Payload string
	Due     time.Time // zero: immediately
}

// DeadLetter is a post, a job or a reminder that has failed on every attempt.
type DeadLetter struct {
	Letter   string // its ID
	From     string // "" for a post from outside an entity
	To       string // "" for a job
	Name     string
	Payload  string
	Attempts int
	Error    string
	Failed   time.Time
}
