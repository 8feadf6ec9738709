// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/plaintext"
	"github.com/banyan-go/banyan/place"
)

// elixirJob is one attempt. Its owner is a process that lives as long as the attempt may.
type elixirJob struct {
	Worker  etf.Atom
	ID      string `etf:"id"`
	Attempt int
	Args    any
	Timeout time.Duration `etf:",ms,nil"`
	Owner   banyan.PID
}

// jobOutcome is the answer of a runner: {Kind, Text, Milliseconds}.
type jobOutcome struct {
	Kind  etf.Atom
	Text  string
	Pause time.Duration `etf:",ms"`
}

func init() {
	banyan.RegisterType[elixirJob]("#{}")
	banyan.RegisterType[jobOutcome]("{}")
}

// Perform runs the attempt of the job of ctx in an Elixir module. args is a term.
func Perform(ctx context.Context, worker etf.Atom, args any) error {
	job := elixirJob{Worker: worker, ID: place.JobID(ctx), Attempt: place.Attempt(ctx), Args: args}
	node := banyan.NodeOf(ctx)
	if node == nil {
		return banyan.ErrNoNode
	}
	clients := nodelocal.Shared[gatewayClients](node) // it stays empty without -erlang
	runner, found := clients.reserveRunner(node, job.Worker)
	if !found {
		return clients.awaitWorker(ctx, job.Worker)
	}
	defer clients.releaseRunner(runner)
	if deadline, ok := ctx.Deadline(); ok {
		// Zero would be sent as nil, which means no timeout.
		job.Timeout = max(time.Until(deadline), time.Millisecond)
	}
	outcome, err := inProcess(ctx, func(owner *banyan.Self) (jobOutcome, error) { return job.own(owner, runner) })
	if errors.Is(err, errRunnerGone) {
		clients.forgetRunner(runner)
		return place.NotNow(err, 0)
	}
	if err != nil {
		return fmt.Errorf("%s on %s: %w", moduleName(job.Worker), runner.Node, err)
	}
	reported := fmt.Errorf("%s on %s: %s", moduleName(job.Worker), runner.Node, plaintext.Of(outcome.Text))
	switch outcome.Kind {
	case "ok":
		return nil
	case "cancel":
		logqueue.Of(node).Info("job canceled by its worker", "worker", moduleName(job.Worker), "id", job.ID, "reason", reported)
		return nil
	case "stopping":
		clients.forgetRunner(runner)
		return place.NotNow(reported, 0)
	case "snooze":
		return place.NotNow(reported, outcome.Pause)
	case "discard":
		return place.Permanent(reported)
	}
	return reported
}

func moduleName(worker etf.Atom) string { return strings.TrimPrefix(string(worker), "Elixir.") }

var errRunnerGone = errors.New("the Elixir node has stopped running jobs")

// own waits for the outcome of an attempt. The runner monitors the owner, and kills the attempt when that exits.
// errRunnerGone means that the attempt has not begun.
func (job elixirJob) own(owner *banyan.Self, runner banyan.PID) (outcome jobOutcome, _ error) {
	job.Owner = owner.PID()
	owner.Monitor(runner)
	err := banyan.Send(banyan.NoConnect(owner), runner, etf.Tuple{etf.Atom("perform"), job})
	if errors.Is(err, banyan.ErrNoConnection) {
		return outcome, errRunnerGone
	}
	if err != nil {
		return outcome, err
	}
	answer, err := owner.Receive(owner)
	down, isDown := answer.(banyan.Down)
	switch {
	case err != nil:
		return outcome, err
	case isDown && (errors.Is(down.Reason, banyan.ErrNoProcess) || errors.Is(down.Reason, banyan.ErrShutdown)):
		return outcome, errRunnerGone // one that stops has answered all that it has begun
	case isDown:
		return outcome, fmt.Errorf("the node or its runner has failed: %w", down.Reason)
	}
	err = etf.FromTerm(answer, &outcome, nil)
	return outcome, err
}

// reserveRunner returns a runner of a module that has the fewest jobs of this node. Call releaseRunner afterwards.
func (all *gatewayClients) reserveRunner(node *banyan.Node, worker etf.Atom) (best banyan.PID, found bool) {
	connected := node.Nodes()
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, c := range all.heard { // in random order, which spreads the jobs of an idle service
		if time.Since(c.at) >= clientSilence || !slices.Contains(c.Workers, worker) || !slices.Contains(connected, c.Runner.Node) {
			continue
		}
		if !found || all.running[c.Runner] < all.running[best] {
			best, found = c.Runner, true
		}
	}
	if found {
		all.running[best]++
		delete(all.missing, worker)
	}
	return best, found
}

func (all *gatewayClients) releaseRunner(runner banyan.PID) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.running[runner]--
	if all.running[runner] == 0 {
		delete(all.running, runner)
	}
}

// forgetRunner gives a runner no job until a heartbeat names it again.
func (all *gatewayClients) forgetRunner(runner banyan.PID) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for pid, c := range all.heard {
		if c.Runner == runner {
			c.Workers = nil
			all.heard[pid] = c
		}
	}
}
