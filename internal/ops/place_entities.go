// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
)

func init() {
	banyan.RegisterType[EntityInfo]("%place.EntityInfo")
	banyan.RegisterType[IndexStatus]("#{}")
	banyan.RegisterCall[entityQuery]("%place.entityQuery")
	banyan.RegisterCall[storedQuery]("%place.getQuery")
	banyan.RegisterCall[indexQuery]("%place.indexQuery")
	banyan.RegisterCall[duplicatesQuery]("%place.duplicatesQuery")
}

// Limits of package place.
const (
	MaxEntityKey  = 200  // bytes
	MaxOutbox     = 100  // posts and jobs that it returns for one entity
	MaxDuplicates = 1000 // values that it returns
)

var (
	// ErrUnknownKind means that no node that answers declares a kind.
	ErrUnknownKind = errors.New("unknown kind")
	// ErrNotReadable means that the states of a kind cannot be read from the database.
	ErrNotReadable = errors.New("the kind has no readable state in the database")
)

// EntityInfo describes the location and status of an entity. It is returned by Place.Entity.
type EntityInfo struct {
	// Kind and Key identify the entity.
	Kind, Key string
	// Shard is the number of the entity's shard.
	Shard int
	// Node is the node that holds the shard. It is empty if no node does.
	Node banyan.Atom
	// Token is the fencing token of the shard, which its entities share.
	Token uint64
	// State describes the entity's status, for display.
	State string
	// PID is the entity's process. It is zero if the entity is not running.
	PID banyan.PID
	// Started is when the process started. It is zero if the entity is not running.
	Started time.Time
	// Messages is the number of messages that the process has received.
	Messages uint64
	// Queue is the number of messages waiting in its mailbox.
	Queue int
	// Remind is when the next reminder is due. It is zero if there is none, or if the time is unknown.
	Remind time.Time
	// Nodes ranks the nodes as candidates for the shard.
	Nodes []Candidate

	// LastError is the reason why the entity last crashed or failed to start on Node. It is empty if none is
	// recorded.
	LastError string
	// LastErrorAt is when LastError occurred.
	LastErrorAt time.Time
}

// StoredEntity is the committed data of an entity, as returned by Place.Get and Place.State.
type StoredEntity struct {
	// Version identifies the stored state, for Place.Set. It is empty if nothing is stored.
	Version string
	// JSON is the state, encoded as JSON.
	JSON []byte
	// Problem is usually empty. Otherwise it explains why JSON is incomplete, or is not in the form that
	// Place.Set accepts.
	Problem string
	// Changed is when the state last changed, or the zero time if that is unknown.
	Changed time.Time

	// Reminders lists the entity's pending reminders.
	Reminders []Scheduled
	// Outbox lists up to 100 of the posts and jobs that the entity has committed and that are still pending. Only
	// the first 20,000 items in the outbox of its shard are searched.
	Outbox []Scheduled
}

// Scheduled describes a pending reminder, post or job of an entity.
type Scheduled struct {
	// Name is the name of a reminder, followed by its schedule if it repeats; the name of a job type; or the
	// receiver of a post.
	Name string
	// Message is the registered name of the message. It is empty for a job.
	Message string
	// JSON is the message or the job's argument, for display. It is truncated to 4,096 characters.
	JSON string `shown:"payload"`
	// Due is when the item is due. The zero time means immediately.
	Due time.Time
}

// IndexStatus reports the progress of building an index. It is returned by Place.Indexes.
type IndexStatus struct {
	// Name is the name of the index.
	Name string
	// Missing is the number of shards in which the index is incomplete, out of a total of Shards. Both are 0 once
	// the index is complete.
	Missing, Shards int
}

// Duplicate describes a value of a place.Unique index that several entities share, because they stored it while the
// index was not enforced. No other entity can claim the value. To resolve the conflict, change or delete all but
// one of the entities.
type Duplicate struct {
	Index, Value string   // the name of the index, and the value as text
	Keys         []string // the keys of the entities that have the value
}

// Built returns the number of shards in which the index is complete.
func (x IndexStatus) Built() int { return x.Shards - x.Missing }

// Declaring returns a node that declares a kind, preferably that of p. Not all nodes do during a rolling update. The
// methods that take a kind need such a node.
func (p Place) Declaring(ctx context.Context, kind string) (Place, error) {
	isKind := func(f EntityFigures) bool { return f.Kind == kind }
	local, err := p.Entities(ctx, 0)
	if errors.Is(err, ErrNotStarted) {
		return p, ErrUnknownKind
	}
	if err != nil || slices.ContainsFunc(local, isKind) {
		return p, err
	}
	all, err := p.AllEntities(ctx, 0)
	if i := slices.IndexFunc(all.List, isKind); i >= 0 {
		return PlaceAt(all.List[i].Node), nil
	}
	return p, cmp.Or(err, ErrUnknownKind)
}

// Entity returns the location and status of an entity. It does not start the entity.
func (p Place) Entity(ctx context.Context, kind, key string) (EntityInfo, error) {
	return askPlace[EntityInfo](ctx, p, entityQuery{kind, key})
}

type entityQuery struct{ Kind, Key string }

func (entityQuery) Idempotent() bool { return true }

func (q entityQuery) Call(b PlaceBackend, self *banyan.Self) (EntityInfo, error) {
	return b.Entity(self, q.Kind, q.Key)
}

// Exporting is a context key. It marks a call of Place.State as part of an export, for the audit trail.
type Exporting struct{}

// State is place.Remote.State.
func (p Place) State(ctx context.Context, kind, key string) (StoredEntity, error) {
	return askPlace[StoredEntity](ctx, p, storedQuery{Kind: kind, Key: key, Export: ctx.Value(Exporting{}) != nil})
}

// Get is like State, but also searches the outbox. The error may be ErrNotReadable.
func (p Place) Get(ctx context.Context, kind, key string) (StoredEntity, error) {
	e, err := askPlace[StoredEntity](ctx, p, storedQuery{Kind: kind, Key: key, Outbox: true})
	return e, notReadable(err)
}

// notReadable compares the text, because errors.ErrUnsupported loses its identity between nodes.
func notReadable(err error) error {
	if err == nil {
		return nil
	}
	if _, why, ok := strings.Cut(err.Error(), errors.ErrUnsupported.Error()+": the "); ok {
		return fmt.Errorf("%w (the %s)", ErrNotReadable, why)
	}
	return err
}

type storedQuery struct {
	Kind, Key string
	Outbox    bool
	Export    bool // it is one of the reads of an export
}

func (q storedQuery) Call(b PlaceBackend, self *banyan.Self) (StoredEntity, error) {
	return b.Stored(self, q.Kind, q.Key, q.Outbox)
}

func (q storedQuery) Audit() audit.Action {
	a := EntityAction("entity state", q.Kind+"/"+q.Key)
	a.Polled = true
	if q.Export { // a record for each key would displace the rest of the trail
		a.Name, a.Object, a.Detail = "entity export", q.Kind, "key by key"
	}
	return a
}

// Indexes returns the build status of each index of a kind.
func (p Place) Indexes(ctx context.Context, kind string) ([]IndexStatus, error) {
	return askPlace[[]IndexStatus](ctx, p, indexQuery{kind})
}

type indexQuery struct{ Kind string }

func (q indexQuery) Call(b PlaceBackend, self *banyan.Self) ([]IndexStatus, error) {
	return b.Indexes(self, q.Kind)
}

// Duplicates returns up to MaxDuplicates values that violate the unique indexes of a kind.
func (p Place) Duplicates(ctx context.Context, kind string) ([]Duplicate, error) {
	return askPlace[[]Duplicate](ctx, p, duplicatesQuery{kind})
}

type duplicatesQuery struct{ Kind string }

func (q duplicatesQuery) Call(b PlaceBackend, self *banyan.Self) ([]Duplicate, error) {
	return b.Duplicates(self, q.Kind)
}

func (q duplicatesQuery) Audit() audit.Action {
	return audit.Action{Name: "entity duplicates", Object: q.Kind, Polled: true}
}
