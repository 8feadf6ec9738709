// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db/internal/txn"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/dbhook"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/supervisor"
)

// A database on an external engine has no stores, no Raft groups and no member. Transactions treat all rows as one
// group: external_view.go reads it, and external_commit.go commits. external_lease.go has the node's lease.

// server is the part of a DB that talks to an external engine.
type server struct {
	db     *database
	engine external.Engine
	stats  *external.Stats // may be nil
	// rpc answers Inspector. Of its fields only db, node, ctx, cluster, ready, leaving and transfers are used.
	rpc      *member
	leases   *serverLeases
	sessions sessionPool
	shows    sync.Map // table id to func(key, value []byte) external.Shown

	stopAlarms func()
}

// attemptTime bounds a read or a connection attempt, so that a dead connection is replaced.
const attemptTime = 5 * time.Second

// unavailableError is ErrNoQuorum for an external engine.
type unavailableError struct {
	server string
	cause  error
}

func (e *unavailableError) Error() string {
	return fmt.Sprintf("%s is unavailable: %v", e.server, e.cause)
}

// Is also matches external.ErrRefused if the server has answered that it applied nothing, and the causes for which an
// alarm has its own advice.
func (e *unavailableError) Is(target error) bool {
	switch target {
	case external.ErrRefused, external.ErrSuperseded, external.ErrNoStandby, external.ErrLogin:
		return errors.Is(e.cause, target)
	}
	return target == ErrNoQuorum
}

// failure names the server in an error. A refusal, as for a full disk or a missing privilege, is no fault of the caller
// either.
func (s *server) failure(err error) error {
	explained := errors.Is(err, external.ErrNotApplied) || errors.Is(err, external.ErrRefused) || errors.Is(err, ErrNoQuorum)
	if !explained && s.engine.Health().NoStandby {
		err = fmt.Errorf("%w: %w", external.ErrNoStandby, err)
	}
	return &unavailableError{s.engine.Name(), err}
}

// retry repeats an idempotent request until it succeeds, is refused, or ctx is done.
func (s *server) retry(ctx context.Context, request func(context.Context) error) error {
	for attempt := 0; ; attempt++ {
		bound, cancel := context.WithTimeout(ctx, attemptTime)
		stop := context.AfterFunc(s.rpc.ctx, cancel)
		err := request(bound)
		stop()
		cancel()
		switch {
		case err == nil || errors.Is(err, external.ErrNoSession):
			return err
		case errors.Is(err, external.ErrRefused):
			return s.failure(err)
		}
		if err := s.backOff(ctx, attempt, err); err != nil {
			return err
		}
	}
}

// backOff waits before the next attempt, or returns why there is none.
func (s *server) backOff(ctx context.Context, attempt int, cause error) error {
	switch err := s.db.rest(ctx, backoff.Nth(attempt, 10*time.Millisecond, 250*time.Millisecond)); {
	case err == nil, errors.Is(err, ErrClosed), errors.Is(err, context.Canceled):
		return err
	default:
		return fmt.Errorf("%w: %w", s.failure(cause), err)
	}
}

// startExternal is Start on an external engine. It waits for the server until ctx is done.
func startExternal(ctx context.Context, node *banyan.Node, o external.Options) (_ *DB, err error) {
	d := newDatabase()
	d.layout.now.Store(txn.Single())
	m := &member{db: d, node: node, ready: make(chan struct{})}
	m.leaving, m.beginLeaving = context.WithCancel(context.Background())
	m.ctx, m.cancel = context.WithCancel(node.Context(context.Background()))
	s := &server{db: d, engine: o.Engine, stats: o.Stats, rpc: m, stopAlarms: func() {}}
	s.sessions.busy = make(chan struct{}, maxCommits)
	d.server, s.leases = s, newServerLeases(s, o.Lease)
	defer func() {
		if err != nil {
			err = fmt.Errorf("db: %w", errors.Join(err, d.Close()))
		}
	}()
	m.cluster, err = s.prepare(ctx)
	if err != nil {
		return nil, err
	}
	if s.engine.Health().Timeline == (external.Timeline{}) {
		logqueue.Of(node).Warn("database does not report its timeline, so a former primary cannot be detected", "database", s.engine.Name())
	}
	if err := s.checkVersion(ctx); err != nil {
		return nil, err
	}
	if err := m.supervise(rpcName, supervisor.Worker(rpcName, m.newServer, supervisor.With(banyan.Name(rpcName)))); err != nil {
		return nil, err
	}
	if err := s.leases.start(ctx); err != nil {
		return nil, err
	}
	close(m.ready)
	m.run(m.storeAudit)
	s.stopAlarms = m.raiseAlarms()
	m.life.started.Store(true)
	nodelocal.Set(node, m)
	return d.DB, nil
}

func (s *server) prepare(ctx context.Context) (id uint64, err error) {
	var warned time.Time
	for attempt := 0; ; attempt++ {
		bound, cancel := context.WithTimeout(ctx, time.Minute) // a migration may take a while
		id, err = s.engine.Prepare(bound)
		cancel()
		switch {
		case err == nil:
			return id, nil
		case errors.Is(err, external.ErrRefused):
			return 0, fmt.Errorf("%s: %w", s.engine.Name(), err)
		case ctx.Err() == nil && attempt > 2 && time.Since(warned) > time.Minute:
			warned = time.Now()
			logqueue.Of(s.rpc.node).Warn("database is unavailable, waiting", "database", s.engine.Name(), "error", err)
		}
		if err := s.backOff(ctx, attempt, err); err != nil {
			return 0, err
		}
	}
}

// untilSettled repeats an idempotent transaction until it has a definite result, or ctx is done.
func untilSettled(ctx context.Context, d *database, fn func(*Tx) error) error {
	for attempt := 0; ; attempt++ {
		err := d.update(ctx, fn)
		if !errors.Is(err, ErrNoQuorum) && !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrConflict) || d.pause(ctx, attempt) != nil {
			return err
		}
	}
}

func (s *server) close() {
	d, m := s.db, s.rpc
	s.stopAlarms()
	s.leases.stop()
	close(d.closed)
	m.stopWork()
	d.left.wait()
	d.users.wait()
	s.engine.Close()
}

// learnTable notes how the rows of a table are shown to people.
func (s *server) learnTable(ref tableRef) {
	if f, _ := dbhook.Formats.Load(strings.TrimSuffix(ref.name, halfRestored)); f.Show != nil {
		s.shows.Store(ref.id, f.Show)
	}
}

// status lists the nodes that have a lease. Database is the name of the server.
func (s *server) status() Status {
	st := Status{Database: s.engine.Name()}
	state := "up"
	if s.leases.trouble() != nil {
		state = "unknown"
	}
	for _, l := range s.leases.known() {
		st.Nodes = append(st.Nodes, NodeStatus{Number: l.ID, Name: banyan.Atom(l.Node), State: state})
		if l.ID == s.leases.Term() {
			st.Node = l.ID
		}
	}
	return st
}

// remove makes this node leave. Another node has no data to move, and its lease expires.
func (s *server) remove(node banyan.Atom) error {
	if node != s.rpc.node.Name() {
		return fmt.Errorf("db: %s: %w: on %s a node has no data, so it is enough to stop it", node, ErrNoNode, s.engine.Name())
	}
	s.rpc.beginLeaving()
	return nil
}

// unsupported is the error of an operation that only the embedded database has.
func (s *server) unsupported(operation, instead string) error {
	return fmt.Errorf("db: %s: %w on %s: %s", operation, errors.ErrUnsupported, s.engine.Name(), instead)
}

const (
	insteadOfCompact = "use VACUUM FULL, and expire its WAL archive"
	insteadOfRecover = "recover the server, and the nodes resume automatically"
)
