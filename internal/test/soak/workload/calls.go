// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
	"github.com/banyan-go/banyan/route"
)

// Calls joins the cluster, and calls a group of servers through a router. If nodes only stop gracefully, no call may
// fail. Its audit checks that a call was handled at most once: once if answered, and never if reported as undelivered.
type Calls struct {
	cluster *harness.Cluster
	node    *banyan.Node
	router  banyan.Dest[*server]
	sent    atomic.Int64

	mu       sync.Mutex
	outcomes map[string]error // by ID
	handled  map[string]int
}

func (w *Calls) Setup(ctx context.Context, c *harness.Cluster) (soak.Setup, error) {
	node, _, err := join(ctx, "driver@127.0.0.1", c.CookieFile, c.EPMDPort)
	if err != nil {
		return soak.Setup{}, err
	}
	*w = Calls{cluster: c, node: node, outcomes: map[string]error{}, handled: map[string]int{}}
	w.router = route.New[*server](node, servers)
	return served("calls", soak.Setup{
		NextEnv: []string{versionVariable + "=next"},
		Consume: w.consume,
		Pace:    soak.Pace{Clients: 5000, Rate: 5000},
		OnReady: w.awaitServers,
		Close:   func() { _ = node.Stop(context.Background()) },
	}), nil
}

func (w *Calls) consume(line string) bool {
	id, ok := strings.CutPrefix(line, "handled ")
	if ok {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.handled[id]++
	}
	return ok
}

func (w *Calls) awaitServers(ctx context.Context, _ *soak.Client) error {
	return w.cluster.Await(ctx, "the servers", func(ctx context.Context) error {
		refs, err := servers.ResolveAll(w.node.Context(ctx))
		if want := serversPerNode * len(w.cluster.Nodes); err == nil && len(refs) != want {
			return fmt.Errorf("the group has %d members, want %d", len(refs), want)
		}
		return err
	})
}

func (w *Calls) Operate(ctx context.Context, c *soak.Client) error {
	id := fmt.Sprint(w.sent.Add(1))
	reply, err := banyan.Call(banyan.Within(w.node.Context(ctx), 5*time.Second), w.router, ping{id, "a cup of tea"})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.outcomes[id] = err
	if err == nil && reply.ID != id {
		return fmt.Errorf("call %s got the reply %+v", id, reply)
	}
	if c.Graceful {
		return err
	}
	return nil
}

func (w *Calls) Audit(context.Context, *soak.Client) error {
	var problems soak.Problems
	for _, n := range w.cluster.Nodes { // only then is their output complete
		problems.Add(n.Stop(syscall.SIGTERM, 30*time.Second))
	}
	answered := 0
	for id, err := range w.outcomes {
		if n := w.handled[id]; n > 1 || n == 0 && err == nil || n > 0 && errors.Is(err, banyan.ErrNotDelivered) {
			problems.Add(fmt.Errorf("call %s returned %v, and was handled %d times", id, err, n))
		}
		if err == nil {
			answered++
		}
		delete(w.handled, id)
	}
	for id := range w.handled {
		problems.Add(fmt.Errorf("call %s was handled, but never made", id))
	}
	if answered == 0 {
		problems.Add(errors.New("no call was answered"))
	}
	log.Printf("audit calls=%d answered=%d", len(w.outcomes), answered)
	return problems.Err()
}
