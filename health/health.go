// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// Options configures the readiness check. The zero value is valid.
type Options struct {
	// Cluster makes a node not ready until it has joined a cluster. Even without it, a node that has begun to join
	// is not ready until it is a member, and a [Handler] that has seen the node in a cluster reports it as not
	// ready once it has left.
	Cluster bool
	// Checks are additional readiness checks. They run concurrently, each in its own goroutine. A check fails if it
	// returns an error, whose text becomes the reason, or if it panics. It also fails if it has not returned when
	// its context is done, which in [Handler] is after two seconds.
	Checks []func(context.Context) error
}

// Handler returns a handler for the liveness and readiness checks of node. It serves every path that ends in /live or
// /ready, such as /health/live, and responds with 404 to other paths. From now on, the observer and "banyan health"
// also run the checks of o.
func Handler(node *banyan.Node, o Options) http.Handler {
	probe := ops.NewProbe(node, o.Cluster, o.Checks)
	probe.Publish()
	return handler{probe, node}
}

// handler promotes Probe.Withdraw, for a server of package boot that stops.
type handler struct {
	*ops.Probe
	node *banyan.Node
}

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(h.node.Context(r.Context()), ops.ProbeTimeout)
	defer cancel()
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	var reasons []string
	good := ""
	switch {
	case strings.HasSuffix(r.URL.Path, "/live"):
		good = "live"
		if err := Live(ctx, h.node); err != nil {
			reasons = []string{err.Error()}
		}
	case strings.HasSuffix(r.URL.Path, "/ready"):
		good, reasons = "ready", h.Check(ctx).Reasons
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
	return ops.NewProbe(node, o.Cluster, o.Checks).Check(ctx).Reasons
}
