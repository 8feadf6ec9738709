// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/guard"
)

// Job is a type of work in the outside world, such as sending mail. See [Jobs].
type Job[T any] struct{ *jobType }

type jobType struct {
	d   *declaration
	arg reflect.Type
	run func(ctx context.Context, data []byte) error
}

// jobTypes has the latest declaration of each name.
var jobTypes sync.Map

// Jobs declares a type of job. [Job.Add] commits a job with a turn, and run is called after the commit, on the node
// that has the process. If run returns an error, panics or exceeds its [JobTimeout], it is retried with exponential
// backoff, and after [MaxAttempts] the job becomes a [DeadLetter]. Jobs have no order, and run up to their
// [Concurrency].
//
// A job runs at least once: if a node dies after run has done its work, another node runs it again. Pass [JobID] to the
// other system, so that it can recognize the repeat. The context is one of the node, so run can call and post.
//
// The name is stored, so it must not change. Declare a job on all nodes before any adds it. If two declarations in one
// program have the same name, as two builds in a test do, give each to [Start] with its processes. Start
// refuses two that have the same name.
func Jobs[T any](name string, run func(context.Context, T) error, opts ...Option) *Job[T] {
	t := &jobType{d: declare(name, opts), arg: reflect.TypeFor[T]()}
	t.run = func(ctx context.Context, data []byte) error {
		var arg T
		if err := decodeItem(data, reflect.ValueOf(&arg)); err != nil {
			return err
		}
		if carry.Users.Load() == 0 {
			return run(ctx, arg)
		}
		return hooks.Intercept(ctx, true, "job", name, arg, func(ctx context.Context) error { return run(ctx, arg) })
	}
	if _, err := codec.ValueType(t.arg); err != nil || name == "" || run == nil {
		panic(fmt.Sprintf("place: Jobs %q needs a name, a function, and an argument that can be saved: %v", name, err))
	}
	jobTypes.Store(name, t)
	return &Job[T]{t}
}

func (t *jobType) placed() *declaration { return t.d }

func (t *jobType) job() *jobType { return t }

// Add adds a job to the turn of a [Transactional] or [Saved] process. If it fails, so does the turn, even if the
// handler ignores the error. The limits are those of [Post].
func (j *Job[T]) Add(self *banyan.Self, arg T, opts ...PostOption) error {
	a, _ := hooks.Sender(self).(*activation)
	if a == nil {
		return fmt.Errorf("place: add job %q: call it from a handler of a placed process", j.d.name)
	}
	if carry.Users.Load() == 0 {
		return j.add(self, a, arg, opts)
	}
	return intercept(self, "job", j.d.name, arg, func(ctx context.Context) error { return j.add(ctx, a, arg, opts) })
}

func (j *Job[T]) add(ctx context.Context, a *activation, arg T, opts []PostOption) error {
	item, err := newItem(ctx, a.clock(), j.d.name, reflect.ValueOf(&arg).Elem(), opts)
	return a.enqueueItem("job", item, err)
}

type jobIDKey struct{}

// JobID returns the id of the job that ctx belongs to, or "". It is unique, and the same in all attempts.
func JobID(ctx context.Context) string {
	id, _ := ctx.Value(jobIDKey{}).(string)
	return id
}

// JobTimeout limits one attempt at a job: its context is canceled then. The default is a minute.
func JobTimeout(d time.Duration) Option {
	return option{"JobTimeout", func(decl *declaration) { decl.jobTimeout = d }}
}

// Concurrency limits how many jobs of a type run at a time on each node. The default is 16.
func Concurrency(n int) Option {
	return option{"Concurrency", func(d *declaration) { d.concurrency = n }}
}

const (
	defaultJobTimeout  = time.Minute
	defaultConcurrency = 16
	// jobGrace is how long a job may take to notice that its context is done.
	jobGrace = time.Second
)

// jobRunner runs the jobs of one name on a node, in the order in which they became ready.
type jobRunner struct {
	o *office
	t *jobType // nil if this program does not declare it

	mu      sync.Mutex
	queue   []*parcel
	running int // functions that have not returned, and workers between two of them
}

func (o *office) runner(name string) *jobRunner {
	if r, ok := o.runners.Load(name); ok {
		return r.(*jobRunner)
	}
	r := &jobRunner{o: o, t: o.jobs[name]}
	if t, ok := jobTypes.Load(name); ok && r.t == nil {
		r.t = t.(*jobType)
	}
	stored, _ := o.runners.LoadOrStore(name, r)
	return stored.(*jobRunner)
}

func (r *jobRunner) declaration() *declaration {
	if r.t == nil {
		return &declaration{}
	}
	return r.t.d
}

func positiveOr[N int | time.Duration](n, otherwise N) N {
	if n > 0 {
		return n
	}
	return otherwise
}

func (r *jobRunner) add(p *parcel) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.queue = append(r.queue, p); r.running < positiveOr(r.declaration().concurrency, defaultConcurrency) {
		r.running++
		r.o.spawn(r.work)
	}
}

func (r *jobRunner) work() {
	for {
		r.mu.Lock()
		if len(r.queue) == 0 {
			r.running, r.queue = r.running-1, nil
			r.mu.Unlock()
			return
		}
		p := r.queue[0]
		r.queue[0], r.queue = nil, r.queue[1:]
		r.mu.Unlock()
		if stuck := r.attempt(p); stuck != nil {
			select { // it still counts toward the concurrency
			case <-stuck:
			case <-r.o.life.Done():
			}
		}
	}
}

var errJobIgnoresContext = errors.New("the job did not return after its timeout")

// attempt runs a job and records the result. If the function has not returned, stuck is ready when it does.
func (r *jobRunner) attempt(p *parcel) (stuck <-chan *guard.Panic) {
	c, d := p.c, r.declaration()
	c.mu.Lock()
	paused := c.paused
	if !paused {
		c.busy++
	}
	c.mu.Unlock()
	if paused {
		return nil
	}
	defer c.work(-1)
	if c.p.step("before job", p.From); c.ctx.Err() != nil || !c.t.valid() {
		return nil
	}
	err := fmt.Errorf("node %s does not declare this job: call place.Jobs", c.p.node.Name())
	if r.t != nil {
		stuck, err = r.call(p, positiveOr(d.jobTimeout, defaultJobTimeout))
		c.p.step("after job", p.From)
	}
	switch {
	case err == nil:
		r.o.ran.Add(1)
		c.remove(p)
	case c.ctx.Err() != nil: // the next holder runs it
	case c.failed(p, err, d.maxAttempts()):
		c.replace(p, p.Dead())
	default:
		later := p.Item
		later.Due = storedTime(c.p.clock.Now().Add(backoff(p.Attempts, firstItemRetry, lastItemRetry)))
		c.replace(p, later.Delayed(later.ID))
	}
	return stuck
}

func (r *jobRunner) call(p *parcel, timeout time.Duration) (stuck <-chan *guard.Panic, _ error) {
	ctx, cancel := context.WithTimeout(context.WithValue(carry.Set(p.Carried).Into(p.c.ctx), jobIDKey{}, p.ID), timeout)
	defer cancel()
	var err error
	returned := guard.Go(func() { err = r.t.run(ctx, p.Data) })
	var panicked *guard.Panic
	select {
	case panicked = <-returned:
	case <-ctx.Done():
		grace := time.NewTimer(jobGrace)
		defer grace.Stop()
		select {
		case panicked = <-returned:
		case <-grace.C:
			return returned, errJobIgnoresContext
		}
	}
	if panicked != nil {
		p.c.p.node.Logger().Error("job panicked", "job", p.Name, "id", p.ID, "panic", panicked.Value, "stack", panicked.Stack)
		return nil, &banyan.PanicError{Value: panicked.Value}
	}
	return nil, err
}
