// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/banyan-go/banyan/internal/external"
)

// A primary that was replaced accepts writes until somebody stops it. The promotion of a standby begins a new timeline,
// so the engine remembers the latest one, and uses no connection to an earlier. It learns of timelines from each new
// connection, by polling all hosts of the URL, and from its peers.

// selectTimeline needs no privilege. The name of a WAL file begins with its timeline. The control file, which is all
// that a standby has, lags behind a promotion.
const selectTimeline = `SELECT (pg_control_system()).system_identifier, CASE WHEN pg_is_in_recovery()
	THEN greatest((pg_control_checkpoint()).timeline_id, (pg_control_recovery()).min_recovery_end_timeline)
	ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int END`

const (
	hostPoll = time.Second
	// refusedPoll applies to a host that refuses the query, which it logs each time.
	refusedPoll = 10 * time.Minute
	// timelineKey is the key of a connection's external.Timeline.
	timelineKey = "timeline"
)

// timelines is safe for concurrent use.
type timelines struct {
	mu     sync.Mutex
	latest map[int64]int64 // by system
	system int64           // of the last connection that was accepted
}

func (all *timelines) observe(t external.Timeline) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.latest == nil {
		all.latest = map[int64]int64{}
	}
	all.latest[t.System] = max(all.latest[t.System], t.Number)
}

func (all *timelines) current() external.Timeline {
	all.mu.Lock()
	defer all.mu.Unlock()
	return external.Timeline{System: all.system, Number: all.latest[all.system]}
}

// use returns an error if a timeline is superseded.
func (all *timelines) use(t external.Timeline) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if latest := all.latest[t.System]; t.Number < latest {
		return fmt.Errorf("the server is on timeline %d, but %w, on timeline %d: use that one, or to abandon "+
			"it, stop it and all nodes, and start the nodes again", t.Number, external.ErrSuperseded, latest)
	}
	all.system = t.System
	return nil
}

// validate checks a new connection.
func (all *timelines) validate(ctx context.Context, conn *pgconn.PgConn) error {
	t, err := timelineOf(ctx, conn)
	if err != nil {
		return err
	}
	conn.CustomData()[timelineKey] = t
	all.observe(t)
	return all.use(t)
}

// stillValid is the PrepareConn of a pool.
func (all *timelines) stillValid(_ context.Context, conn *pgx.Conn) (bool, error) {
	t, _ := conn.PgConn().CustomData()[timelineKey].(external.Timeline)
	return all.use(t) == nil, nil
}

// timelineOf returns the zero value for a server that does not have the functions, such as CockroachDB.
func timelineOf(ctx context.Context, conn *pgconn.PgConn) (external.Timeline, error) {
	results, _, err := exchange(ctx, conn, []statement{{sql: selectTimeline}})
	switch {
	case isRefusal(code(err)) || code(err) == notInPrerequisiteState:
		return external.Timeline{}, nil
	case err != nil:
		return external.Timeline{}, err
	case len(results) != 1 || len(results[0]) != 1:
		return external.Timeline{}, errResult
	}
	f := fields{columns: results[0][0]}
	return external.Timeline{System: f.number(), Number: f.number()}, nil
}

// watchHosts polls each host of a URL that has several, until Close. It returns after the first poll of each.
func (e *Engine) watchHosts() {
	var addresses []string
	for _, host := range hostsOf(&e.pool.Config().ConnConfig.Config) {
		addresses = append(addresses, addressOf(host))
	}
	addresses = slices.Compact(addresses)
	if len(addresses) == 1 {
		return
	}
	var first sync.WaitGroup
	first.Add(len(addresses))
	for _, address := range addresses {
		e.closing.Go(func() {
			w := hostWatch{engine: e, address: address}
			defer w.disconnect()
			w.poll()
			first.Done()
			e.every(hostPoll, w.poll)
		})
	}
	first.Wait()
}

func addressOf(host *pgconn.FallbackConfig) string {
	_, address := pgconn.NetworkAddress(host.Host, host.Port)
	return address
}

// hostWatch has a connection to one host, which may be a standby.
type hostWatch struct {
	engine    *Engine
	address   string
	conn      *pgconn.PgConn // nil after a failure
	refusedAt time.Time
}

// poll ignores a host that is down.
func (w *hostWatch) poll() {
	if time.Since(w.refusedAt) < refusedPoll {
		return
	}
	config := w.engine.pool.Config().ConnConfig
	if w.conn == nil && w.connect(w.engine.life, config) != nil { // the hook and the dial have their own timeouts
		return
	}
	ctx, cancel := context.WithTimeout(w.engine.life, config.ConnectTimeout)
	defer cancel()
	t, err := timelineOf(ctx, w.conn)
	if err != nil {
		w.disconnect()
		return
	}
	if t == (external.Timeline{}) {
		w.refusedAt = time.Now()
	}
	w.engine.Observe(t)
}

func (w *hostWatch) connect(ctx context.Context, config *pgx.ConnConfig) (err error) {
	c := w.engine.connector
	config.Config = withSettingsOf(c.credentials.inUse(), &config.Config)
	setHosts(&config.Config, slices.DeleteFunc(hostsOf(&config.Config), func(host *pgconn.FallbackConfig) bool {
		return addressOf(host) != w.address
	}))
	w.conn, err = c.probe(ctx, config)
	return err
}

func (w *hostWatch) disconnect() {
	if w.conn != nil {
		closeProbe(w.conn)
		w.conn = nil
	}
}

// Observe implements external.Engine.
func (e *Engine) Observe(t external.Timeline) { e.connector.timelines.observe(t) }
