// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

const (
	deployCommand         = "deploy"
	deleteCommand         = "delete"
	restoreKeysCommand    = "restore-keys"
	restoreClusterCommand = "restore-cluster"
	discardCommand        = "discard-dead"
	deleteBuiltinCommand  = "delete-built-in"
	editBuiltinCommand    = "edit-built-in"
	pauseCommand          = "pause-jobs"
	stopTreeCommand       = "stop-tree"
	replaceDiskCommand    = "replace-disk"

	commandTimeout = 30 * second
)

// operator runs one command through a node.
type operator struct {
	*world
	node   *node
	ctx    context.Context
	remote place.Remote
	place  ops.Place
}

// commands are the planned actions. They use what the command banyan uses.
var commands = map[string]func(o operator, a *Action) error{
	"restart":             operator.restartNode,
	deployCommand:         operator.deploy,
	"add-node":            operator.addNode,
	"remove-node":         operator.removeNode,
	replaceDiskCommand:    operator.replaceDisk,
	"drain":               operator.drain,
	"move":                operator.move,
	gatherCommand:         operator.gather,
	"reshard":             operator.reshard,
	stopTreeCommand:       operator.stopTree,
	pauseCommand:          operator.pauseJobs,
	"retry-dead":          func(o operator, _ *Action) error { return o.treatDeadLetters(false) },
	discardCommand:        func(o operator, _ *Action) error { return o.treatDeadLetters(true) },
	"set":                 operator.set,
	deleteCommand:         operator.delete,
	deleteBuiltinCommand:  operator.deleteBuiltin,
	editBuiltinCommand:    operator.editBuiltin,
	"prune":               operator.prune,
	"retry-run":           func(o operator, a *Action) error { return o.control(a, ops.RetryRun) },
	"cancel-run":          func(o operator, a *Action) error { return o.control(a, ops.CancelRun) },
	"abandon-run":         func(o operator, a *Action) error { return o.control(a, ops.AbandonRun) },
	"settle-run":          withRun(operator.settleRun),
	"delete-run":          withRun(operator.deleteRun),
	restoreKeysCommand:    operator.restoreKeys,
	restoreClusterCommand: operator.restoreCluster,
	acceptCommand:         operator.acceptTimeouts,
	"inspect":             operator.inspect,
}

// harmless are the commands that move nothing, and so excuse no delay.
var harmless = []string{"inspect", "retry-run", "cancel-run", "abandon-run", "settle-run", "delete-run",
	"retry-dead", discardCommand, "set", deleteCommand, acceptCommand}

// operate calls f with an operator on a ready node.
func (w *world) operate(number int, f func(operator) error) error {
	n, done := w.pick(number)
	done() // a node that stops does not wait for commands
	if n == nil {
		return errors.New("no node is ready")
	}
	ctx, cancel := context.WithTimeout(n.ctx, commandTimeout.std())
	defer cancel()
	return f(operator{w, n, ctx, n.remote(), ops.PlaceAt(banyan.Atom(nodeName(n.number)))})
}

// command runs a command, which must succeed if nothing else is happening.
func (w *world) command(number int, a *Action) {
	if a.On != "" && !w.plan.declares(declarationOf(a.On)) { // shrinking has removed what it is about
		return
	}
	began := now()
	err := w.operate(number, func(o operator) error {
		if !slices.Contains(harmless, a.Do) {
			defer w.during(&w.operations, a.Do)()
		}
		return commands[a.Do](o, a)
	})
	w.tracef("%v returns %v", a, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	alone := !slices.ContainsFunc(w.scenario.Steps, func(other Step) bool {
		return other.Action != nil && other.Action != a && other.At >= began-recovery && other.At <= now()
	})
	alone = alone && !slices.ContainsFunc(w.operations, func(p *period) bool { return p.from < began && p.overlaps(began-recovery, began) })
	if err != nil && alone && w.calm(began, now()) {
		w.fail(failedWithoutFault, []string{a.Do}, "%v at %v: %v", a, began, err)
	}
}

// exclusively runs a command that takes nodes down. An operator runs one of those at a time.
func (o operator) exclusively(f func() error) error {
	o.rollout <- struct{}{}
	defer func() { <-o.rollout }()
	return f()
}

func (o operator) restartNode(*Action) error {
	return o.exclusively(func() error {
		o.restart(o.node.machine, nil)
		return nil
	})
}

// deploy rolls a build out to N nodes, or with 0 to all.
func (o operator) deploy(a *Action) error {
	return o.exclusively(func() error {
		members := o.members()
		if a.N > 0 {
			members = members[:min(a.N, len(members))]
		}
		for _, m := range members {
			o.restart(m, o.build(a.Build))
		}
		return nil
	})
}

func (o operator) addNode(*Action) error {
	const mostMachines = 7
	return o.exclusively(func() error {
		o.mu.Lock()
		number := len(o.machines)
		healthy := !slices.ContainsFunc(o.faults, func(p *period) bool { return p.to == never })
		o.mu.Unlock()
		if number >= mostMachines || !healthy { // servicetest fails the test if the node does not start
			return nil
		}
		m := o.machine(number)
		m.lock()
		defer m.unlock()
		o.locked(func() { o.adding = true })
		defer o.locked(func() { o.adding = false })
		o.cluster.Add()
		return nil
	})
}

// removeNode shrinks the cluster as docs/operations.md does.
func (o operator) removeNode(*Action) error {
	const fewest = 3
	return o.exclusively(func() error {
		members := o.members()
		if len(members) <= fewest {
			return nil
		}
		last := members[len(members)-1]
		last.lock()
		defer last.unlock()
		o.stop(last)
		o.locked(func() { last.removed = true })
		if o.scenario.Engine { // the node has no data
			return nil
		}
		return o.retrying(func(o operator) error {
			return db.At(nodeAtom(o.node.number)).Remove(o.ctx, nodeAtom(last.number))
		})
	})
}

// retrying runs f through one node after another until it succeeds, as an operator would.
func (w *world) retrying(f func(operator) error) (err error) {
	const tries = 100 // they outlast several long outages in a row
	for try := range tries {
		err = w.operate(try, f)
		if err == nil {
			return nil
		}
		sleep(3 * second)
	}
	return err
}

// replaceDisk gives a node an empty disk. It waits for no fault, since "banyan node safe" would refuse during one.
func (o operator) replaceDisk(*Action) error {
	return o.exclusively(func() error {
		m := o.node.machine
		m.lock()
		defer m.unlock()
		o.mu.Lock()
		safe := o.unharmed(now(), now()) && !m.removed
		o.mu.Unlock()
		if !safe {
			return nil
		}
		o.stop(m)
		m.disk.replace()
		o.start(m)
		sleep(10 * second) // until it has its replicas, and is ready
		return nil
	})
}

// drain takes a node out of service for a while.
func (o operator) drain(a *Action) error {
	return o.exclusively(func() error {
		n := o.node
		ctx, cancel := context.WithTimeout(n.ctx, commandTimeout.std())
		defer cancel()
		err := n.service.Cluster.Quiesce(ctx)
		sleep(a.For)
		return errors.Join(err, n.service.Cluster.Undrain(n.ctx))
	})
}

// move moves a singleton, a child or the shard of a key to the operator's node.
func (o operator) move(a *Action) error {
	declaration, key := splitAddress(a.On)
	to, b := nodeAtom(o.node.number), o.node.build
	if o.scenario.sets(declaration, "Role", "Zone", "Apart", "Capacity") { // the node may not be eligible
		to = nodeAtom(2)
	}
	var err error
	switch {
	case declaration == account && key != "":
		err = b.accounts.kind.Move(o.ctx, b.accounts.kind.ShardOf(key), to)
	case declaration == desk && key != "":
		err = b.tree.Move(o.ctx, "clerk/"+key, to)
	default:
		err = o.remote.Move(o.ctx, declaration, to)
	}
	if o.scenario.sets(declaration, "Apart") { // another copy may be there
		return nil
	}
	return err
}

func (o operator) reshard(a *Action) error {
	const mostShards = 16
	count, err := o.remote.Reshard(o.ctx, a.On, 0)
	if err != nil || count.Target >= mostShards || count.Now != count.Target {
		return err
	}
	count, err = o.remote.Reshard(o.ctx, a.On, 2*count.Target)
	for err == nil && count.Now != count.Target {
		sleep(500 * millisecond)
		count, err = o.remote.Reshard(o.ctx, a.On, 0)
	}
	return err
}

func (o operator) stopTree(a *Action) error {
	defer o.during(&o.noises, a.Do)() // calls fail meanwhile
	var err error
	if a.N%2 == 0 {
		err = o.remote.Stop(o.ctx, desk)
	} else {
		err = o.node.build.tree.Stop(o.ctx, "clerk")
	}
	sleep(a.For)
	return errors.Join(err, o.retrying(func(o operator) error {
		if a.N%2 == 0 {
			return o.remote.Restart(o.ctx, desk)
		}
		return o.node.build.tree.Restart(o.ctx, "clerk")
	}))
}

// jobType returns the name under which the operator knows a job type or the job of a workflow, or for "" all work.
func jobType(declaration string) string {
	if declaration == "" {
		return place.AllWork
	}
	if declaration == consumer {
		return "consumer/" + consumer
	}
	if declaration == order || declaration == parcel {
		return "workflow/" + declaration
	}
	return declaration
}

func (o operator) pauseJobs(a *Action) error {
	name := jobType(a.On)
	err := o.remote.PauseJobs(o.ctx, name)
	if err == nil {
		o.locked(func() { o.pauses = append(o.pauses, period{now(), now() + a.For, a.On}) })
	}
	sleep(a.For)
	return errors.Join(err, o.retrying(func(o operator) error { return o.remote.ResumeJobs(o.ctx, name) }))
}

var tokenInJSON = regexp.MustCompile(`"(t\d+\.\d+)"`)

// treatDeadLetters retries or discards all dead letters.
func (o operator) treatDeadLetters(discard bool) error {
	var letters []place.DeadLetter
	for l, err := range o.remote.DeadLetters(o.ctx) {
		if err != nil {
			return err
		}
		letters = append(letters, l)
	}
	var errs []error
	for _, l := range letters {
		seen := deadLetter{name: l.Name, err: l.Error, failed: Duration(l.Failed.Sub(firstStep))}
		if match := tokenInJSON.FindStringSubmatch(l.JSON); match != nil {
			seen.token = token(match[1])
		}
		seen.token = cmp.Or(seen.token, tokenOfOccurrence(l))
		if l.Name == jobType(consumer) {
			o.locked(func() { seen.token = o.tokenOfHeld(l) })
		}
		// The oracles need the reports of commits.
		seen.discarded = discard && !(ops.WorkFilter{Name: record}).Matches(l) || o.refusedAgain(seen)
		seen.retried = !seen.discarded
		o.tracef("dead letter %+v", seen)
		id := fmt.Sprint(l.ID, l.Failed)
		o.locked(func() {
			seen.discarded = seen.discarded || o.deadLetters[id].discarded // an earlier command may still succeed
			o.checkExpiry(seen.token, seen.err, seen.failed)
			seen.listed = cmp.Or(o.deadLetters[id].listed, now())
			seen.treated = now()
			o.deadLetters[id] = seen
		})
		if seen.retried {
			errs = append(errs, o.remote.RetryDeadLetter(o.ctx, l.ID))
		} else if err := o.remote.DiscardDeadLetter(o.ctx, l.ID); errors.Is(err, place.ErrProtected) {
			seen.discarded = false
			o.locked(func() { o.deadLetters[id] = seen })
		} else {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// refusedAgain reports whether a dead letter is too old to be repeated, and the operator has tried that before.
func (o operator) refusedAgain(l deadLetter) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	refused := func(l deadLetter) bool { return strings.Contains(l.err, tooOld) }
	return refused(l) && slices.ContainsFunc(o.lettersOf(l.token), refused)
}

// set changes one field of a state, and so must keep all others.
func (o operator) set(a *Action) error {
	kind, key := splitAddress(a.On)
	stored, err := o.remote.State(o.ctx, kind, key)
	if err != nil || stored.Version == "" || stored.Problem != "" {
		return err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(stored.JSON, &fields); err != nil {
		return err
	}
	if kind != gate { // its JSON is a snapshot, which is set again as it is
		fields["Edits"] = json.RawMessage(strconv.Itoa(int(now() / millisecond)))
	}
	o.locked(func() { o.edited[a.On] = true })
	_, err = o.remote.Set(o.ctx, kind, key, must(json.Marshal(fields)), stored.Version)
	if errors.Is(err, place.ErrChanged) || errors.Is(err, place.ErrInvalidState) && o.scenario.does(deployCommand) {
		return nil
	}
	return err
}

func (o operator) delete(a *Action) error {
	kind, key := splitAddress(a.On)
	// Each deletion needs a token of its own, and no op has a negative id.
	e := &effect{op: &Op{Do: Erase}, to: a.On, period: period{from: now(), to: never}}
	o.locked(func() {
		e.token = newToken(-1, len(o.effects))
		o.effects = append(o.effects, e)
	})
	err := o.remote.Delete(o.ctx, kind, key)
	o.locked(func() {
		e.period.to = now()
		e.err = err
	})
	return err
}

// prune must find nothing, since every stored state has had a turn.
func (o operator) prune(a *Action) error {
	var pruned int
	var err error
	if a.On == account {
		pruned, err = o.node.build.accounts.kind.Prune(o.ctx)
	} else {
		pruned, err = o.remote.Prune(o.ctx, a.On)
	}
	if pruned > 0 {
		o.locked(func() { o.fail(stateVanished, nil, "%v has removed %d entities", a, pruned) })
	}
	return err
}

// control acts on the Nth run, from the command if N is even and otherwise from Go.
func (o operator) control(a *Action, do ops.RunAction) error {
	runs := o.knownRuns()
	if len(runs) == 0 {
		return nil
	}
	err := o.controlRun(runs[a.N%len(runs)], do, a.N%2 == 0)
	if isFinal(err) || errors.Is(err, ops.ErrRunFinished) || errors.Is(err, ops.ErrNoRun) {
		return nil
	}
	return err
}

func (o operator) controlRun(r *run, do ops.RunAction, byCommand bool) (err error) {
	if do == ops.RetryRun && o.scenario.Limits.Retention > 0 {
		if err := o.refresh(r); err != nil {
			return err
		}
	}
	o.mu.Lock()
	if do == ops.RetryRun && r.hasRefused("call") { // a retry would override the refusal
		do = ops.AbandonRun
	}
	ref := r.ref
	r.controlled = r.controlled || do != ops.RetryRun
	r.abandoned = r.abandoned || do == ops.AbandonRun
	if do == ops.RetryRun {
		o.retries++
		r.retriedAt = min(r.retriedAt, now())
	}
	o.mu.Unlock()
	switch {
	case byCommand:
		err = ops.Workflows{Nodes: []banyan.Atom{o.place.Node}}.Act(o.ctx, ref.String(), do)
	case do == ops.RetryRun:
		err = ref.Retry(o.ctx)
	case do == ops.CancelRun:
		err = ref.Cancel(o.ctx)
	default:
		err = ref.Abandon(o.ctx)
	}
	o.tracef("%s of %v: %v", do, ref, err)
	if do == ops.CancelRun && err == nil {
		o.locked(func() {
			r.canceled = true
			r.canceledAt = min(r.canceledAt, now())
		})
	}
	return err
}
