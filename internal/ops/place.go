// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/audit"
	"github.com/banyan-go/banyan/internal/latency"
)

// PlaceBackend is the state of the process PlaceFeature. A method with a Self serves the call that the process is
// handling, and may defer its reply. The methods of [Place] describe the results.
type PlaceBackend interface {
	Placements() []Placement
	Move(self *banyan.Self, name string, to banyan.Atom) (bool, error)
	Command(self *banyan.Self, what PlaceCommand, name string) (Explanation, error)
	Latencies(self *banyan.Self, ofAllNodes bool) (latency.Reports, error)

	Figures(self *banyan.Self, hottest int, ofAllNodes bool) (EntityReport, error)
	Entity(self *banyan.Self, kind, key string) (EntityInfo, error)
	Stored(self *banyan.Self, kind, key string, withOutbox bool) (StoredEntity, error)
	Page(self *banyan.Self, kind string, q PageQuery) (Page, error)
	Export(*banyan.Self, ExportQuery) (ExportPiece, error)
	Indexes(self *banyan.Self, kind string) ([]IndexStatus, error)
	Duplicates(self *banyan.Self, kind string) ([]Duplicate, error)
	LogNames(self *banyan.Self, kind string) ([]string, error)
	LogPage(*banyan.Self, LogQuery) (LogPage, error)
	Consumers() []ConsumerStats
	Delete(*banyan.Self, DeleteQuery) (int, error)
	Reshard(self *banyan.Self, kind string, shards int) (ShardCount, error)

	Outbox() OutboxStats
	Jobs(*banyan.Self) ([]JobStats, error)
	Work(self *banyan.Self, f WorkFilter, limit int) (WorkList, error)
	SetPaused(self *banyan.Self, job string, pause bool) (bool, error)
	DeadLetters(self *banyan.Self, after string) ([]DeadLetter, error)
	Resolve(self *banyan.Self, id string, retry bool) (Resolution, error)
}

// Errors of package place, which documents them.
var (
	ErrNotStarted       = errors.New("place.Start was not called for it on this node")
	ErrNowhere          = errors.New("it runs nowhere at the moment")
	ErrInvalidEntityKey = errors.New("invalid key")
	ErrNoDeadLetter     = errors.New("no such dead letter")
	ErrProtected        = errors.New("refused")
)

func init() {
	banyan.RegisterError("place.not_started", ErrNotStarted)
	banyan.RegisterError("place.nowhere", ErrNowhere)
	banyan.RegisterError("place.invalid_entity_key", ErrInvalidEntityKey)
	banyan.RegisterError("place.no_dead_letter", ErrNoDeadLetter)
	banyan.RegisterType[Placement]("%place.Placement")
	banyan.RegisterType[Explanation]("%place.Explanation")
	banyan.RegisterType[Candidate]("%place.Candidate")
	banyan.RegisterCall[placementsQuery]("banyan_place_list")
	banyan.RegisterCall[moveQuery]("banyan_place_move")
	banyan.RegisterCall[commandQuery]("%place.askQuery")
	banyan.RegisterCall[placeLatencyQuery]("%banyan_place_latency")
}

// Place asks package place on one node. Its methods return ErrNotStarted if the node has not started the package.
type Place struct{ Node banyan.Atom }

// PlaceAt returns the Place of a node; "" is the local one.
func PlaceAt(node banyan.Atom) Place { return Place{node} }

func askPlace[R any, Q banyan.Query[PlaceBackend, R]](ctx context.Context, p Place, q Q, opts ...banyan.CallOption) (R, error) {
	r, err := banyan.Call(ctx, banyan.At[PlaceBackend](PlaceFeature, p.Node), q, opts...)
	return r, NotStarted(err)
}

// NotStarted explains the error of a call to a node that lacks the process PlaceFeature.
func NotStarted(err error) error {
	if errors.Is(err, banyan.ErrNoProcess) {
		return fmt.Errorf("%w: %w", ErrNotStarted, err)
	}
	return err
}

// Placement describes where a placed process runs, as last known to one node. See place.Placer.List.
type Placement struct {
	Name  string        // the declared name, or for a child of a tree a path such as "ingest/reader/7"
	Node  banyan.Atom   // the node that holds the process, or "" if none does
	Token uint64        // the value of the holder's fencing token
	Next  []banyan.Atom // the nodes that could start it, in order of preference; nil for a child
}

// Explanation describes where a process runs and why. It is returned by Place.Explain.
type Explanation struct {
	// Name is the name of the singleton, tree, child or entity.
	Name string
	// Node is the node that holds the process, or that plans the placement of a tree. It is empty if there is none.
	Node banyan.Atom
	// Token is the holder's fencing token. See place.Token.
	Token uint64
	// State describes the status of the process, for display.
	State string
	// Nodes lists the candidate nodes. For a process, they are ranked with the best first.
	Nodes []Candidate
}

// Candidate describes how suitable a node is for running a process.
type Candidate struct {
	// Node is the name of the node.
	Node banyan.Atom
	// Here reports whether the process is on this node.
	Here bool
	// Fits reports whether the process could be started on this node now.
	Fits bool
	// Why explains the node's rank, or why it is not eligible, for display.
	Why string
}

// Placements returns the processes that the node has declared.
func (p Place) Placements(ctx context.Context) ([]Placement, error) {
	return askPlace[[]Placement](ctx, p, placementsQuery{})
}

type placementsQuery struct{}

func (placementsQuery) Call(b PlaceBackend, _ *banyan.Self) ([]Placement, error) {
	return b.Placements(), nil
}

// The default timeouts of a move and of a command. Package place gives up earlier or at the same time.
const (
	MoveTimeout    = 5 * time.Minute
	CommandTimeout = time.Minute
)

// Move moves a placed process to the node to, and waits until it runs there.
func (p Place) Move(ctx context.Context, name string, to banyan.Atom) error {
	_, err := askPlace[bool](ctx, p, moveQuery{name, to}, banyan.Timeout(MoveTimeout))
	return err
}

type moveQuery struct {
	Name string
	To   banyan.Atom
}

func (q moveQuery) Call(b PlaceBackend, self *banyan.Self) (bool, error) {
	return b.Move(self, q.Name, q.To)
}

func (q moveQuery) Audit() audit.Action {
	return audit.Action{Name: "place move", Object: q.Name, Detail: "to " + string(q.To)}
}

// PlaceCommand is a method of place.Remote. Only Explain returns an explanation.
type PlaceCommand int

// The commands.
const (
	Explain PlaceCommand = iota + 1
	Stop
	Restart
)

// Command applies a command to a placed process.
func (p Place) Command(ctx context.Context, what PlaceCommand, name string) (Explanation, error) {
	return askPlace[Explanation](ctx, p, commandQuery{what, name}, banyan.Timeout(CommandTimeout))
}

type commandQuery struct {
	What PlaceCommand
	Name string
}

func (q commandQuery) Call(b PlaceBackend, self *banyan.Self) (Explanation, error) {
	return b.Command(self, q.What, q.Name)
}

func (q commandQuery) Audit() audit.Action {
	names := map[PlaceCommand]string{Stop: "place stop", Restart: "place restart"}
	return audit.Action{Name: names[q.What], Object: q.Name}
}

// Latencies returns the recent latencies of the node, or has it collect those of all members.
func (p Place) Latencies(ctx context.Context, ofAllNodes bool) (latency.Reports, error) {
	return askPlace[latency.Reports](ctx, p, placeLatencyQuery{ofAllNodes})
}

type placeLatencyQuery struct{ All bool }

func (placeLatencyQuery) Idempotent() bool { return true }

func (q placeLatencyQuery) Call(b PlaceBackend, self *banyan.Self) (latency.Reports, error) {
	return b.Latencies(self, q.All)
}
