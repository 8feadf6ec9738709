// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place/internal/fair"
	"github.com/banyan-go/banyan/place/internal/lobby"
	"github.com/banyan-go/banyan/place/internal/queue"
)

// A step with a shared limit gets its permit as a job does: it joins the queue of a runner. That runner has only the
// steps of one workflow and one limit, and a gate in front of it.
//
// The gate keeps a backlog of such steps from taking all slots of their workflow. It lets a few wait in their jobs, and
// sends the others to its lobby. Nothing of that is stored. A step in the lobby also has a timer, in case it is
// forgotten.

const (
	// maxInside is how many steps of a workflow may wait in their jobs on a node: see gate.size.
	maxInside = 32
	// burstWait is how long further steps may wait there. It spares them the lobby if the limit has not been reached.
	burstWait = 250 * time.Millisecond
	// invitationTime is how long a place is kept for an invited step, which may return on another node.
	invitationTime = time.Second
	// unbounded is the Concurrency of a gate's runner. The workflow's own has admitted each step before.
	unbounded = 1 << 20
)

// The timer of a step in the lobby is set to when its turn is expected, plus a random time that grows as it waits. So
// a stalled backlog wakes ever more rarely, and one that a node has forgotten soon begins to return.
const (
	minLobbyWait  = 10 * time.Second
	maxLobbyWait  = time.Hour
	minRatePace   = 20 * time.Millisecond
	paceOfNoRates = 100 * time.Millisecond
)

var errCrowded = errors.New("too many steps are waiting")

type gate struct {
	runner   *jobRunner
	workflow *jobRunner // that of the workflow's job type

	mu      sync.Mutex     // taken before that of the runner
	inside  []*gateRequest // oldest first
	lobby   lobby.Lobby[placehook.Invitation]
	invited map[string]*time.Timer // by the id of the step
}

// gateRequest is the request of a step for a permit, and then its slot.
type gateRequest struct {
	gate    *gate
	job     dueJob
	decided context.CancelCauseFunc // ends the wait, with errGranted or the reason for a refusal
	// stays means that it is never sent to the lobby.
	stays bool
	// These are guarded by gate.mu. Once a request has left gate.inside, they do not change.
	granted, pastBurst bool
	used               atomic.Bool // set before begun opens
	begun, released    pace.Latch
}

var errGranted = errors.New("the step has its permit")

// gateFor returns the gate of a workflow's job type for a shared limit.
func gateFor(o *office, t *jobType, limit placehook.SharedLimit) *gate {
	key := t.d.name + " " + limit.Name // the name of a workflow has no space
	if r, ok := o.runners.Load(key); ok {
		return r.(*jobRunner).gate
	}
	d := &declaration{job: jobOptions{shared: limit.Name, limits: permitLimitsOf(limit), concurrency: unbounded}}
	r := newRunner(o, t.d.name, d)
	r.key = key
	r.gate = &gate{runner: r, workflow: runnerFor(o, t.d.name), invited: map[string]*time.Timer{}}
	stored, known := o.runners.LoadOrStore(key, r)
	if !known {
		r.gate.workflow.gates.Add(1)
		o.reconsiderJobs() // the other gates have fewer places now
	}
	return stored.(*jobRunner).gate
}

// size returns how many steps may wait in their jobs. The gates of a workflow share half of its slots on the node.
func (g *gate) size() int {
	options := &g.workflow.d.job
	places := min(maxInside, positiveOr(options.concurrency, defaultConcurrency)/2)
	if options.limits.Total > 0 {
		nodes := max(len(g.runner.o.p.candidates(g.workflow.d)), 1)
		places = min(places, options.limits.Total/nodes/2)
	}
	return max(places/max(int(g.workflow.gates.Load()), 1), 1)
}

// Admit implements placehook.Gate.
func (g *gate) Admit(ctx context.Context, step placehook.Waiter) (placehook.Slot, error) {
	ctx, decided := context.WithCancelCause(ctx)
	defer decided(nil)
	request := &gateRequest{gate: g, decided: decided, stays: step.CutOff}
	request.job = dueJob{Parcel: &queue.Parcel{Since: time.UnixMicro(step.Since)}, step: request}
	g.enter(request, step)
	burst := time.AfterFunc(burstWait, func() { g.endBurst(request) })
	defer burst.Stop()
	g.reconsider() // the node may have begun to drain since it admitted the step
	<-ctx.Done()

	g.mu.Lock()
	defer g.mu.Unlock()
	if request.granted {
		return request, nil
	}
	g.leave(request, nil)
	if cause := context.Cause(ctx); cause != errCrowded {
		return nil, cause
	}
	return nil, placehook.Crowded{Wait: g.lobbyWait(time.Since(time.UnixMicro(step.Since)))}
}

// enter queues a request, or refuses it.
func (g *gate) enter(request *gateRequest, step placehook.Waiter) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.endInvitation(step.ID)
	if !request.stays && g.lobby.HasOlder(step.Since) {
		request.decided(errCrowded)
		return
	}
	g.inside = append(g.inside, request)
	g.runner.add(request.job)
}

func (g *gate) endBurst(request *gateRequest) {
	g.mu.Lock()
	defer g.mu.Unlock()
	request.pastBurst = true
	g.trim()
}

// trim sends the requests beyond the size of the gate to the lobby. With mu held.
func (g *gate) trim() {
	for _, request := range slices.Clone(g.inside[min(g.size(), len(g.inside)):]) {
		if request.pastBurst && !request.stays {
			g.leave(request, errCrowded)
		}
	}
}

// leave ends the wait of a request, unless that is over. With mu held.
func (g *gate) leave(request *gateRequest, cause error) {
	if i := slices.Index(g.inside, request); i >= 0 {
		g.inside = slices.Delete(g.inside, i, i+1)
		request.decided(cause)
		if !request.granted {
			g.runner.mu.Lock()
			g.runner.queue.Remove(fair.Lane{}, request.job)
			g.runner.mu.Unlock()
		}
	}
	g.invite()
}

// isOpen reports whether the node starts steps of the workflow.
func (g *gate) isOpen() bool {
	o := g.runner.o
	return o.executor.open() && !o.pauses.has(g.runner.name)
}

// reconsider makes the jobs of waiting steps yield if the node drains or the workflow is paused.
func (g *gate) reconsider() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.inside) > 0 && !g.isOpen() {
		g.leave(g.inside[0], placehook.ErrYield)
	}
	g.trim()
	g.invite()
}

// lobbyWait is called with mu held.
func (g *gate) lobbyWait(waited time.Duration) time.Duration {
	pace := paceOfNoRates
	if limits := g.runner.d.job.limits; limits.Starts > 0 {
		pace = min(max(limits.Period/time.Duration(limits.Starts), minRatePace), maxLobbyWait)
	}
	expected := minLobbyWait + pace*time.Duration(min(g.lobby.Len(), int(maxLobbyWait/pace)))
	return min(expected+rand.N(min(max(2*waited, 1), maxLobbyWait)), maxLobbyWait)
}

// Await implements placehook.Gate.
func (g *gate) Await(step placehook.Waiter, invitation placehook.Invitation) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lobby.Add(step.ID, step.Since, invitation)
	g.invite()
}

// invite fills the free places from the lobby. With mu held.
func (g *gate) invite() {
	o := g.runner.o
	for g.lobby.Len() > 0 && len(g.inside)+len(g.invited) < g.size() && o.life.Err() == nil && g.isOpen() {
		id, invitation := g.lobby.Pop()
		g.endInvitation(id)
		g.invited[id] = time.AfterFunc(invitationTime, func() { g.cancelInvitation(id) })
		o.spawn(func() {
			if !invitation(o.context) {
				g.cancelInvitation(id)
			}
		})
	}
}

func (g *gate) cancelInvitation(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.endInvitation(id)
	g.invite()
}

// endInvitation is called with mu held.
func (g *gate) endInvitation(id string) {
	if timer := g.invited[id]; timer != nil {
		timer.Stop()
		delete(g.invited, id)
	}
}

// hold implements borrower.
func (request *gateRequest) hold(_ dueJob, started func()) {
	g := request.gate
	g.mu.Lock()
	request.granted = slices.Contains(g.inside, request)
	granted := request.granted
	g.leave(request, errGranted)
	g.mu.Unlock()
	if !granted {
		return
	}
	_ = request.begun.Wait(g.runner.o.life) // the node may be stopping
	if request.used.Load() {                // else a rate gets its permit back
		started()
	}
	_ = request.released.Wait(g.runner.o.life) // likewise
}

// Begin implements placehook.Slot.
func (request *gateRequest) Begin() {
	request.used.Store(true)
	request.begun.Open()
}

// Release implements placehook.Slot.
func (request *gateRequest) Release() {
	request.begun.Open()
	request.released.Open()
}

// Detach implements placehook.Slot.
func (*gateRequest) Detach() {}
