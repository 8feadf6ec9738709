// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	_ "github.com/banyan-go/banyan/contrib/postgres/internal/fit" // checks the version of Banyan
	"github.com/banyan-go/banyan/internal/external"
)

// Engine is the tables of one service.
type Engine struct {
	name         *serverName
	service      string
	prefix       string // of all tables
	wantedSchema string // banyan_schema, or ""

	// Prepare sets these.
	dialect                          dialect
	schema                           string            // of all tables
	names                            *strings.Replacer // see named
	typed                            bool              // see typed.go
	commitCall, commitCallAfterPeers statement         // on PostgreSQL; without parameters

	// Leases have connections of their own, so that no load delays a renewal.
	pool, leasePool *pgxpool.Pool
	snapshots       chan struct{} // leaves connections of pool for commits
	lastReset       atomic.Int64
	closing         sync.WaitGroup  // snapshots, and all checks in the background
	life            context.Context // until Close
	end             context.CancelFunc
	watching        sync.Once
	stalls          stallWatch
	connector       *connector
	descriptions    descriptions
	accepted        atomic.Bool // the server has accepted a connection
}

var _ external.Engine = (*Engine)(nil)

const (
	defaultConnections = 6
	leaseConnections   = 2
	connectTime        = 2 * time.Second
	idleTime           = 30 * time.Second
)

var (
	validPrefix = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,46}$`)
	notInPrefix = regexp.MustCompile(`[^a-z0-9_]`)
)

// Open parses a connection URL. It does not connect.
func Open(url, service string) (external.Engine, error) { return OpenWith(url, service, nil) }

// OpenWith is Open with a hook, which may be nil.
func OpenWith(url, service string, hook BeforeConnect) (external.Engine, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil { // its text may quote the password
		return nil, errors.New("invalid connection URL: want postgres://USER:PASSWORD@HOST:5432/DATABASE, with special characters " +
			"in the password percent-encoded, valid parameters, and certificate files that exist")
	}
	c := config.ConnConfig
	prefix := cmp.Or(c.RuntimeParams["banyan_prefix"], "banyan_"+notInPrefix.ReplaceAllString(strings.ToLower(service), "_"))
	delete(c.RuntimeParams, "banyan_prefix")
	if !validPrefix.MatchString(prefix) {
		return nil, fmt.Errorf("invalid table prefix %q: set banyan_prefix in the URL to at most 47 of a to z, 0 to 9 and _", prefix)
	}
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], prefix)
	c.RuntimeParams["client_encoding"] = "UTF8"
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, connectTime)
	c.ValidateConnect = nil // addChecks replaces target_session_attrs
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	config.MaxConnIdleTime, config.HealthCheckPeriod = min(config.MaxConnIdleTime, idleTime), idleTime/3
	if !strings.Contains(url, "pool_max_conns") {
		config.MaxConns = defaultConnections
	} else if config.MaxConns < 2 {
		return nil, errors.New("invalid pool_max_conns: use 2 or more")
	}
	e := &Engine{service: service, prefix: prefix, snapshots: make(chan struct{}, config.MaxConns*2/3),
		name: newServerName(&c.Config)}
	e.descriptions = descriptions{turn: make(chan struct{}, 1), bySQL: map[string]description{}}
	e.connector = &connector{url: url, hook: hook, name: e.name}
	e.connector.credentials.config = c.Config.Copy()
	config.BeforeConnect = e.connector.configure
	config.PrepareConn = e.connector.timelines.stillValid
	e.wantedSchema = c.RuntimeParams["banyan_schema"]
	delete(c.RuntimeParams, "banyan_schema")
	e.setSchema(e.wantedSchema)
	leases := config.Copy()
	if c.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement {
		config.AfterConnect = noteDirect
	}
	leases.MaxConns, leases.MinConns, leases.MinIdleConns = leaseConnections, 0, 0
	e.pool, err = pgxpool.NewWithConfig(context.Background(), config)
	if err != nil {
		return nil, err
	}
	e.leasePool, err = pgxpool.NewWithConfig(context.Background(), leases)
	if err != nil {
		e.pool.Close()
		return nil, err
	}
	e.life, e.end = context.WithCancel(context.Background())
	return e, nil
}

// watch starts the checks in the background.
func (e *Engine) watch() {
	e.watchHosts()
	e.closing.Go(func() {
		e.every(credentialsPoll, func() {
			e.connector.credentials.deferred.Store(false)
			e.connector.reload(e.life, e.pool.Config().ConnConfig)
		})
	})
}

// every calls f after each interval, until Close.
func (e *Engine) every(interval time.Duration, f func()) {
	for {
		select {
		case <-e.life.Done():
			return
		case <-time.After(interval):
			f()
		}
	}
}

// Health implements external.Engine.
func (e *Engine) Health() external.Health {
	return external.Health{Timeline: e.connector.timelines.current(), NoStandby: e.stalls.awaitsStandby(),
		Credentials: e.connector.credentials.problem()}
}

// Name implements external.Engine.
func (e *Engine) Name() string { return e.name.String() }

// Close implements external.Engine.
func (e *Engine) Close() {
	e.end()
	e.closing.Wait()
	e.pool.Close()
	e.leasePool.Close()
}

// forWaiting returns the context for a wait in a queue. It ends while a quarter of the time of ctx is left.
//
// In an overload, the request that has waited longest is about to time out. If it were sent, its timeout would close
// the connection, and so would that of each request behind it: the server would do nothing but connect.
func forWaiting(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return ctx, func() {}
	}
	reserve := time.Until(deadline) / 4
	return context.WithDeadline(ctx, deadline.Add(-reserve))
}

func (e *Engine) acquire(ctx context.Context, pool *pgxpool.Pool) (*pgxpool.Conn, error) {
	if pool == e.pool { // no load queues for the connections of leases
		var cancel context.CancelFunc
		ctx, cancel = forWaiting(ctx)
		defer cancel()
	}
	return e.awaitConn(ctx, pool)
}

// awaitConn is acquire for a caller that has applied forWaiting itself.
func (e *Engine) awaitConn(ctx context.Context, pool *pgxpool.Pool) (*pgxpool.Conn, error) {
	conn, err := pool.Acquire(ctx)
	if err == nil {
		e.accepted.Store(true)
		return conn, nil
	}
	e.connector.credentials.deferred.Store(false)
	// In a rotation, the server and the node get the new credentials at different times. Open connections still work.
	rotating := e.accepted.Load() && strings.HasPrefix(code(err), invalidAuthorization)
	if rotating {
		err = marked{err, external.ErrLogin}
	} else if isRefusal(code(err)) {
		return nil, marked{err, external.ErrRefused}
	}
	return nil, marked{err, external.ErrNotApplied}
}

// canceledWait marks a connection whose commit PostgreSQL has acknowledged with a warning that no standby has it.
const canceledWait = "canceled wait"

func noteCanceledWait(conn *pgconn.PgConn, n *pgconn.Notice) {
	if n.Routine == "SyncRepWaitForLSN" {
		conn.CustomData()[canceledWait] = true
	}
}

// release returns a connection to its pool. One that has broken suggests that the idle ones are dead too. A
// timeout does so only for a lease, because callers choose the others.
func (e *Engine) release(pool *pgxpool.Pool, conn *pgxpool.Conn, err error) {
	pg := conn.Conn().PgConn()
	if !pg.IsClosed() && pg.TxStatus() != 'I' {
		ctx, cancel := context.WithTimeout(context.Background(), connectTime)
		_, _ = run(ctx, conn, statement{sql: "ROLLBACK"}) // if it fails, the connection is closed
		cancel()
	}
	givenUp := errors.Is(err, context.Canceled) || pool == e.pool && errors.Is(err, context.DeadlineExceeded)
	broken := code(err) == readOnlyTransaction || err != nil && !givenUp && pg.IsClosed()
	if pg.IsClosed() {
		conn.Hijack() // the pool would count it until the server has confirmed its end
	} else {
		conn.Release()
	}
	now, last := time.Now().UnixNano(), e.lastReset.Load()
	if broken && now-last > int64(time.Second) && e.lastReset.CompareAndSwap(last, now) {
		e.pool.Reset()
		if pool == e.leasePool {
			pool.Reset()
		}
	}
}
