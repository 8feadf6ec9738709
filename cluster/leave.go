// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/clusterhook"
	"github.com/banyan-go/banyan/internal/guard"
)

// OnDrain has f called by Quiesce and Drain, after the node has become Draining and before its calls are waited for; the last one registered comes
// first. f should return when what it stands for is finished or handed over, and when its ctx ends. It is called each time the node drains.
// The drain continues without it 100 ms after that ctx is done.
func (c *Cluster) OnDrain(f func(ctx context.Context) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hooks = append(c.hooks, f)
}

// Quiesce takes this node out of service in order, and keeps it in the cluster. It is Draining, which linked nodes hear within the time that a message
// takes and the others by gossip, so that nobody gives it new work, and its processes leave their groups; what OnDrain has registered finishes;
// its servers handle what they have queued, and answer the calls that they have taken (but for processes of banyan.Go, of which nobody
// knows what they wait for). It then goes on as a member that has nothing to do, until Undrain or Drain.
//
// When ctx ends first it returns the errors of what was not finished, and the node stays Draining. ErrUndrained: somebody called Undrain meanwhile.
func (c *Cluster) Quiesce(ctx context.Context) error {
	if _, err := c.quiesce(ctx); err != nil {
		return fmt.Errorf("cluster: drain %s: %w", c.node.Name(), err)
	}
	return nil
}

// quiesce gives the time in service that it ends, too.
func (c *Cluster) quiesce(ctx context.Context) (service context.Context, _ error) {
	c.mu.Lock()
	service = c.inService
	c.mu.Unlock()
	if c.ctx.Err() != nil {
		return service, c.Err()
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(service, func() { cancel(ErrUndrained) })()
	defer context.AfterFunc(c.ctx, func() { cancel(ErrLeft) })()
	select {
	case <-c.begun: // another node may ask for it before this one is Up
	case <-ctx.Done():
		return service, context.Cause(ctx)
	}
	select {
	case c.drains <- struct{}{}: // one at a time
		defer func() { <-c.drains }()
	case <-ctx.Done():
		return service, context.Cause(ctx)
	}
	c.say(func(r *record) {
		if service.Err() == nil { // mu is held, as when Undrain ends it
			r.state = Draining
		}
	})
	c.mu.Lock()
	hooks := append(clusterhook.DrainHooks(c.node), c.hooks...)
	c.mu.Unlock()
	backoff.Sleep(ctx, heardTime)
	errs := []error{context.Cause(ctx)}
	for i := len(hooks) - 1; i >= 0; i-- {
		errs = append(errs, c.callHook(ctx, hooks[i]))
	}
	errs = append(errs, c.quiet(ctx))
	if service.Err() != nil && c.ctx.Err() == nil {
		return service, ErrUndrained
	}
	return service, errors.Join(errs...)
}

// callHook calls a function of OnDrain. One that goes on when its context has ended is left to itself.
func (c *Cluster) callHook(ctx context.Context, f func(context.Context) error) error {
	var err error
	ended := guard.Go(func() { err = f(ctx) })
	var p *guard.Panic
	select {
	case p = <-ended:
	case <-ctx.Done():
		select {
		case p = <-ended:
		case <-time.After(userTime):
			return fmt.Errorf("%s has not finished: %w", nameOf(f), context.Cause(ctx))
		}
	}
	if p != nil {
		c.log.Error("OnDrain function panicked", "function", nameOf(f), "panic", p.Value, "stack", p.Stack)
		return fmt.Errorf("%s panicked: %s", nameOf(f), p.Value)
	}
	return err
}

// nameOf is the name of a function, for people.
func nameOf(f func(context.Context) error) string {
	if fn := runtime.FuncForPC(reflect.ValueOf(f).Pointer()); fn != nil {
		return fn.Name()
	}
	return "a function of OnDrain"
}

// Undrain takes this node back into service: it is Up, and gets new work. It ends a Quiesce or Drain that is not finished. A node that is not
// Draining stays as it is. ErrLeft: it has left.
func (c *Cluster) Undrain(ctx context.Context) error {
	select {
	case <-c.begun:
	case <-ctx.Done():
		return ctx.Err()
	}
	c.mu.Lock()
	c.undrained() // under mu: a drain that has not said yet that it drains will not
	c.inService, c.undrained = context.WithCancel(context.Background())
	left, state := c.ctx.Err() != nil || c.leaving, c.me.state
	c.mu.Unlock()
	if left || state.Over() {
		return fmt.Errorf("cluster: undrain %s: %w", c.node.Name(), ErrLeft)
	}
	if state == Draining {
		c.say(func(r *record) {
			if r.state == Draining {
				r.state = Up
			}
		})
	}
	return nil
}

// Drain is Quiesce and then Leave: it takes this node out of the cluster in order. The node itself goes on. When ctx ends before all is finished
// it leaves all the same, and returns the errors of what was not. ErrLeft: it had left before; ErrUndrained: it stays.
func (c *Cluster) Drain(ctx context.Context) error {
	service, err := c.quiesce(ctx)
	if !errors.Is(err, ErrUndrained) && !c.leave(context.WithoutCancel(ctx), ErrLeft, service) {
		err = ErrUndrained
	}
	if err != nil {
		return fmt.Errorf("cluster: drain %s: %w", c.node.Name(), err)
	}
	return nil
}

// drainIfQuiet is Drain for another node that asks for it. If not all is finished when ctx ends the node stays,
// Draining: who asked was told so, and may ask again, or call Undrain.
func (c *Cluster) drainIfQuiet(ctx context.Context) error {
	service, err := c.quiesce(ctx)
	if err == nil && !c.leave(context.WithoutCancel(ctx), ErrLeft, service) {
		err = ErrUndrained
	}
	if err != nil {
		return fmt.Errorf("cluster: drain %s, which has not left: %w", c.node.Name(), err)
	}
	return nil
}

// DrainOn gives a context that ends after one of the signals has come and this node has drained, for grace at the longest; at a second signal
// at once; and when ctx ends. Run what is to be drained with it:
//
//	err := app.Run(c.DrainOn(ctx, 25*time.Second, os.Interrupt, syscall.SIGTERM), node, tree)
func (c *Cluster) DrainOn(ctx context.Context, grace time.Duration, signals ...os.Signal) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	came := make(chan os.Signal, 2)
	if len(signals) > 0 { // to package signal, none are all
		signal.Notify(came, signals...)
	}
	go func() {
		defer cancel()
		defer signal.Stop(came)
		select {
		case s := <-came:
			c.log.Info("draining", "signal", s.String(), "grace", grace)
		case <-ctx.Done():
			return
		}
		bound, stop := context.WithTimeout(ctx, grace)
		defer stop()
		go func() {
			select {
			case <-came:
				stop()
			case <-bound.Done():
			}
		}()
		if err := c.Drain(bound); err != nil {
			c.log.Error("drained in part", "error", err)
		}
	}()
	return ctx
}

// leaveTime is how long a goodbye waits to be heard.
const leaveTime = 1500 * time.Millisecond

// Leave says goodbye and ends this node's part in the cluster, at once. It waits until others have heard it, at most until ctx ends or for
// one and a half seconds. Links stay. Leaving again does nothing.
func (c *Cluster) Leave(ctx context.Context) { c.leave(ctx, ErrLeft, context.Background()) }

// leave is Leave for a reason, unless service has ended: then it is false. One says goodbye; who comes later waits
// until that is done, or ctx ends.
func (c *Cluster) leave(ctx context.Context, why error, service context.Context) bool {
	c.mu.Lock()
	undrained := service.Err() != nil && !c.leaving
	first := !c.leaving && !undrained
	c.leaving = c.leaving || first
	c.mu.Unlock()
	if undrained {
		return false
	}
	if !first {
		select {
		case <-c.done:
		case <-ctx.Done():
		}
		return true
	}
	if c.g != nil { // nil after a start that got nowhere
		if c.failed { // whoever is first here: Start, or the stop of the node
			joins, cancel := context.WithTimeout(ctx, leaveTime)
			c.g.AwaitJoins(joins)
			cancel()
		}
		bound, cancel := context.WithTimeout(ctx, leaveTime)
		defer cancel()
		c.g.LastReport(goodbye(c.node.Name(), c.id.Instance))
		_ = c.become(bound, func(r *record) { r.state = Left })
		_ = c.g.Leave(bound) // if nobody hears it, they notice by the silence
		if !c.failed {
			c.log.Info("node left the cluster", "cluster", c.cfg.Cluster)
		}
	}
	c.end(why)
	return true
}

// heardTime is how long a draining node waits before it looks whether it is quiet: what was sent before its peers had heard of it has
// arrived then.
const heardTime = 300 * time.Millisecond

// quiet waits until each server of the node has been seen with nothing to do once: no message queued, none in its handler, and no call that it has
// yet to answer.
func (c *Cluster) quiet(ctx context.Context) error {
	busy := map[banyan.PID]bool{}
	c.node.Processes(func(p banyan.ProcessInfo) bool {
		if works(p) {
			busy[p.PID] = true
		}
		return true
	})
	for wait := time.Millisecond; len(busy) > 0; wait = min(2*wait, 50*time.Millisecond) {
		backoff.Sleep(ctx, wait)
		err := context.Cause(ctx)
		var named []string
		for pid := range busy {
			p, ok := c.node.Info(pid)
			if !ok || !works(p) {
				delete(busy, pid)
			} else if err != nil {
				named = append(named, processName(p))
			}
		}
		if err != nil && len(busy) > 0 {
			slices.Sort(named)
			if n := len(named) - maxNamed; n > 0 {
				named = append(named[:maxNamed], fmt.Sprintf("%d more", n))
			}
			return fmt.Errorf("not finished: %s: %w", strings.Join(named, ", "), err)
		}
	}
	return nil
}

// maxNamed is how many processes an error names.
const maxNamed = 5

// processName says which process it is, and what it has to do.
func processName(p banyan.ProcessInfo) string {
	name := p.PID.String()
	if len(p.Names) > 0 {
		name = string(p.Names[0]) + " " + name
	}
	state := fmt.Sprint(p.Status)
	if p.Queue > 0 {
		state += fmt.Sprintf(", %d messages queued", p.Queue)
	}
	if p.Owed > 0 {
		state += fmt.Sprintf(", %d deferred replies", p.Owed)
	}
	return fmt.Sprintf("%s %s (%s)", p.Kind, name, state)
}

// works reports whether a server has something to do. Others always run, for all that can be seen.
func works(p banyan.ProcessInfo) bool {
	return p.Kind != "process" && p.Kind != serverKind && p.Status != "suspended" && (p.Status != "idle" || p.Queue > 0 || p.Owed > 0)
}
