// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/wallclock"
	"github.com/banyan-go/banyan/introspect"
)

// Options configures the readiness check. The zero value is suitable for a node without a database.
type Options struct {
	// Storage provides the status of the database. If it is nil, the database is not checked. See package
	// introspect/storage.
	Storage introspect.Storage
	// Cluster makes a node not ready until it has joined a cluster. Even without it, a node that has begun to join
	// is not ready until it is a member, and a [Handler] that has seen the node in a cluster reports it as not
	// ready once it has left.
	Cluster bool
	// Checks are additional readiness checks. They run concurrently, each in its own goroutine. A check fails if it
	// returns an error, whose text becomes the reason, or if it panics. It also fails if it has not returned when
	// its context is done, which in [Handler] is after two seconds.
	Checks []func(context.Context) error
}

// patience is how long an answer may take.
const patience = 2 * time.Second

// Handler returns a handler for the liveness and readiness checks of node. It serves every path that ends in /live or
// /ready, such as /health/live, and responds with 404 to other paths.
func Handler(node *banyan.Node, o Options) http.Handler {
	o.Checks = slices.Clone(o.Checks)
	for i, check := range o.Checks {
		o.Checks[i] = bounded(check)
	}
	seen := new(seen)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(node.Context(r.Context()), patience)
		defer cancel()
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		var reasons []string
		good := ""
		switch {
		case strings.HasSuffix(r.URL.Path, "/live"):
			good = "live"
			if err := Live(ctx, node); err != nil {
				reasons = []string{err.Error()}
			}
		case strings.HasSuffix(r.URL.Path, "/ready"):
			good, reasons = "ready", ready(ctx, node, o, seen)
		default:
			http.NotFound(w, r)
			return
		}
		for i, reason := range reasons {
			reasons[i] = strings.Join(strings.Fields(reason), " ") // a line each
		}
		if len(reasons) > 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = fmt.Fprintf(w, "not %s\n%s\n", good, strings.Join(reasons, "\n")) // who asked may have gone
			return
		}
		_, _ = fmt.Fprintln(w, good) // likewise
	})
}

// ErrHangs is returned by [Live] when a new process is not scheduled in time.
var ErrHangs = errors.New("processes are not being scheduled: all workers are blocked in handlers")

// Live checks that the node schedules processes. It starts one, and returns nil when that runs, or [ErrHangs] if ctx is
// done first. It also returns nil if the node has reached its process limit, because a restart would lose all of those
// processes. Any other error from starting the process is returned.
func Live(ctx context.Context, node *banyan.Node) error {
	ran := make(chan struct{})
	if _, err := banyan.Go(node, func(*banyan.Self) error { close(ran); return nil }); errors.Is(err, banyan.ErrTooManyProcesses) {
		return nil
	} else if err != nil {
		return err
	}
	select {
	case <-ran:
		return nil
	case <-ctx.Done():
		return ErrHangs
	}
}

// Ready returns the reasons why the node should not receive work, or none if it is ready. ctx must carry the node (see
// [banyan.Node.Context]), and should have a deadline.
func Ready(ctx context.Context, node *banyan.Node, o Options) (reasons []string) {
	return ready(ctx, node, o, new(seen))
}

// seen is what a node has had. Once that is gone, the node looks like one that never had it.
type seen struct{ cluster, database atomic.Bool }

func ready(ctx context.Context, node *banyan.Node, o Options, seen *seen) (reasons []string) {
	select {
	case <-node.Done(): // it would look like one without cluster and database
		return []string{"node has stopped"}
	default:
	}
	add := func(format string, args ...any) { reasons = append(reasons, fmt.Sprintf(format, args...)) }
	checked := make(chan []string, 1)
	go func() { checked <- runChecks(ctx, o.Checks) }() // beside the rest, which must not use up their time
	if node.Draining(node.Name()) {
		add("node is draining")
	}
	i, err := cluster.At(node.Name()).Info(ctx)
	if err == nil {
		seen.cluster.Store(true)
	}
	switch {
	case errors.Is(err, cluster.ErrNoCluster):
		if seen.cluster.Load() {
			add("node is no longer a member of its cluster")
		} else if o.Cluster {
			add("node has not joined its cluster")
		}
	case err != nil:
		add("cannot read cluster membership: %v", err)
	case i.Member.State != cluster.Up && i.Member.State != cluster.Draining: // that is said above
		add("node is not a cluster member yet: %v", i.Member.State)
	}
	if clock := wallclock.Of(node).Setting(); clock != nil && clock.Excluded {
		add("%s: set the clock", clock.Problem)
	}
	if o.Storage != nil {
		reasons = append(reasons, storage(ctx, node, o.Storage, seen)...)
	}
	return append(reasons, <-checked...)
}

// runChecks gives the reasons of those that fail.
func runChecks(ctx context.Context, checks []func(context.Context) error) (reasons []string) {
	errs, done := make([]error, len(checks)), make([]<-chan *guard.Panic, len(checks))
	for i, check := range checks {
		done[i] = guard.Go(func() { errs[i] = check(ctx) })
	}
	for i := range checks {
		late := ctx.Done()
		if len(done[i]) > 0 {
			late = nil
		}
		select {
		case p := <-done[i]:
			if p != nil {
				reasons = append(reasons, fmt.Sprintf("check %d panicked: %s", i+1, p.Value))
			} else if errs[i] != nil {
				reasons = append(reasons, guard.ErrorText(errs[i]))
			}
		case <-late:
			reasons = append(reasons, fmt.Sprintf("check %d timed out", i+1))
		}
	}
	return reasons
}

// maxCalls bounds the calls of one check that run at once: probes come for ever, also to one that hangs.
const maxCalls = 16

func bounded(check func(context.Context) error) func(context.Context) error {
	calls := make(chan struct{}, maxCalls)
	return func(ctx context.Context) error {
		select {
		case calls <- struct{}{}:
			defer func() { <-calls }()
			return check(ctx)
		case <-ctx.Done():
			return errors.New("earlier calls of a check have not returned")
		}
	}
}

// storage says what is wrong with the node's part of the database.
func storage(ctx context.Context, node *banyan.Node, s introspect.Storage, seen *seen) []string {
	d, err := introspect.SettledReplicas(ctx, s, node.Name())
	if errors.Is(err, banyan.ErrNoProcess) {
		if seen.database.Load() {
			return []string{"local database is closed"}
		}
		return nil // it has none
	}
	if err == nil {
		seen.database.Store(true)
	}
	if err != nil {
		return []string{"local database does not respond: " + err.Error()}
	}
	last := introspect.DatabaseNode{} // a name may have had several directories
	for _, n := range d.Nodes {
		if n.Name == node.Name() {
			last = n
		}
	}
	if last.State == "leaving" || last.State == "gone" {
		return []string{"node has been removed from the database"}
	}
	down, first := 0, ""
	for _, g := range d.Groups {
		if !g.Usable() {
			down++
			if first == "" {
				first = g.Trouble()
			}
		}
	}
	if down > 0 {
		return []string{fmt.Sprintf("%d of %d groups of the database are unavailable: %s", down, len(d.Groups), first)}
	}
	return nil
}
