// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/wallclock"
)

// ProbeTimeout is how long a readiness check may take.
const ProbeTimeout = 2 * time.Second

// Readiness is the result of a node's readiness check.
type Readiness struct {
	Node    banyan.Atom
	Reasons []string // why it should receive no work; empty if it is ready
	// NoQuorum is set if one of its replicas has none. Degraded is any other problem of a replica.
	NoQuorum bool
	Degraded string
}

// Check is a readiness check of the program.
type Check = func(context.Context) error

// Probe checks whether a node is ready.
type Probe struct {
	node         *banyan.Node
	needsCluster bool
	checks       []Check
}

// NewProbe takes the fields of health.Options.
func NewProbe(node *banyan.Node, needsCluster bool, checks []Check) *Probe {
	p := &Probe{node: node, needsCluster: needsCluster}
	for _, check := range checks {
		p.checks = append(p.checks, limitCalls(check))
	}
	return p
}

// maxProbes bounds the published probes of a node, because an HTTP handler is never closed.
const maxProbes = 16

// probes is a node-local value.
type probes struct {
	mu   sync.Mutex
	list []*Probe // oldest first
}

// Publish makes the probe a part of the node's health, until Withdraw is called.
func (p *Probe) Publish() {
	all := nodelocal.Shared[probes](p.node)
	all.mu.Lock()
	defer all.mu.Unlock()
	all.list = append(all.list[max(0, len(all.list)-maxProbes+1):], p)
}

// Withdraw undoes Publish.
func (p *Probe) Withdraw() {
	all := nodelocal.Shared[probes](p.node)
	all.mu.Lock()
	defer all.mu.Unlock()
	all.list = slices.DeleteFunc(all.list, func(other *Probe) bool { return other == p })
}

// checkNode runs the published probes, or else one without options.
func checkNode(ctx context.Context, node *banyan.Node) Readiness {
	all := nodelocal.Shared[probes](node)
	all.mu.Lock()
	list := slices.Clone(all.list)
	all.mu.Unlock()
	if len(list) == 0 {
		list = []*Probe{NewProbe(node, false, nil)}
	}
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	results := make([]Readiness, len(list))
	var wg sync.WaitGroup
	for i, p := range list {
		wg.Go(func() { results[i] = p.Check(ctx) })
	}
	wg.Wait()
	merged := results[0]
	merged.Reasons = nil
	for _, r := range results {
		for _, reason := range r.Reasons {
			reason = clip.Prefix(reason, maxSentence)
			if !slices.Contains(merged.Reasons, reason) {
				merged.Reasons = append(merged.Reasons, reason)
			}
		}
	}
	return merged
}

// Check returns when ctx is done at the latest.
func (p *Probe) Check(ctx context.Context) Readiness {
	r := Readiness{Node: p.node.Name()}
	select {
	case <-p.node.Done(): // it would look like one without cluster and database
		r.fail("node has stopped")
		return r
	default:
	}
	checked := make(chan []string, 1)
	go func() { checked <- runChecks(ctx, p.checks) }() // alongside the rest, which must not use up their time
	if p.node.Draining(p.node.Name()) {
		r.fail(reasonDraining)
	}
	p.checkCluster(ctx, &r)
	if clock := wallclock.Of(p.node).Setting(); clock != nil && clock.Excluded {
		r.fail("%s: set the clock", clock.Problem)
	}
	p.checkDatabase(ctx, &r)
	r.Reasons = append(r.Reasons, <-checked...)
	return r
}

const reasonDraining = "node is draining"

func (r *Readiness) fail(format string, args ...any) { //lint:any as for fmt.Sprintf
	r.Reasons = append(r.Reasons, fmt.Sprintf(format, args...))
}

func (p *Probe) checkCluster(ctx context.Context, r *Readiness) {
	state, err := "", error(nil)
	c := nodelocal.Get[ClusterBackend](p.node)
	if c != nil {
		state, err = c.OwnState(ctx)
	}
	switch {
	case err != nil:
		r.fail("cannot read cluster membership: %v", err)
	case state == "" && c != nil:
		r.fail("node is no longer a member of its cluster")
	case state == "" && p.needsCluster:
		r.fail("node has not joined its cluster")
	case state != "" && state != "up" && state != "draining": // a drain has its own reason
		r.fail("node is not a cluster member yet: %s", state)
	}
}

func (p *Probe) checkDatabase(ctx context.Context, r *Readiness) {
	d, err := DBAt(r.Node).SettledReplicas(ctx)
	switch {
	case errors.Is(err, banyan.ErrNoProcess):
		if nodelocal.Get[DatabaseMembers](p.node) != nil {
			r.fail("local database is closed")
		}
		return
	case err != nil:
		r.fail("local database does not respond: %v", err)
		return
	}
	var own DatabaseNode // the last one: a name may have had several directories
	storing := 0
	for _, n := range d.Nodes {
		if n.Stores > 0 {
			storing++
		}
		if n.Name == r.Node {
			own = n
		}
	}
	if own.State == "leaving" || own.State == "gone" {
		r.fail("node has been removed from the database")
		return
	}
	var unusable []string
	for _, g := range d.Groups {
		r.NoQuorum = r.NoQuorum || g.LacksQuorum()
		if g.Alive == len(g.Voters) && g.Alive+g.Learners >= storing {
			g.Missing = 0 // a cluster of one or two nodes has all the replicas that it can have
		}
		r.Degraded = cmp.Or(r.Degraded, g.Trouble())
		if !g.Usable() {
			unusable = append(unusable, g.Trouble())
		}
	}
	if len(unusable) > 0 {
		r.fail("%d of %d groups of the database are unavailable: %s", len(unusable), len(d.Groups), unusable[0])
	}
}

// runChecks gives the reasons of those that fail.
func runChecks(ctx context.Context, checks []Check) (reasons []string) {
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

func limitCalls(check Check) Check {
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
