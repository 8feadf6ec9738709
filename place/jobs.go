// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/itemcodec"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/usersql"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Job is a type of durable background work with an argument of type T, such as sending mail. Declare one with
// [Jobs], and add jobs with [Job.Add] or [Job.Enqueue]. A Job is safe for concurrent use.
type Job[T any] struct{ *jobType }

type jobType struct {
	d    *declaration
	arg  reflect.Type
	run  func(ctx context.Context, data []byte) error
	cron string // the schedule, if Cron has declared it
}

// jobTypes has the latest declaration of each name.
var jobTypes sync.Map

// uncheckedCrons has the names that Cron has declared since a node last started: see checkCrons.
var uncheckedCrons sync.Map

// Jobs declares a job type: durable background work with an external effect, such as sending mail. Add a job with
// [Job.Add] in a handler, or with [Job.Enqueue] anywhere else:
//
//	var mails = place.Jobs("welcome", func(ctx context.Context, to string) error {
//		return sendWelcome(ctx, place.JobID(ctx), to)
//	})
//
//	err := mails.Enqueue(ctx, "ann@example.com")
//
// run is called after the job has committed. It runs on the node of the process that added the job, or on a
// matching node if the type has [Role] or [Zone]. Its context carries that node, so run can make calls and posts.
// Jobs run in no particular order, within the bounds of [Concurrency], [Limit] and [Rate].
//
// A job runs at least once: if a node dies after run has done its work, another node runs the job again. Pass
// [JobID] to the external system as an idempotency key, so that it can recognize the repeat. The calls, posts and jobs
// that run sends with its context take effect once: after a failure, an equal message counts as a repeat. A job that
// resumes from a cursor must therefore return [Continue] after progress, or name its messages with [Once].
//
// If run returns an error, panics or exceeds its [JobTimeout], the job is retried with exponential backoff. After
// [MaxAttempts] failures, 20 by default, or an error marked [Permanent], it becomes a [DeadLetter]. So does a job
// that keeps crashing its node.
//
// The name is stored with each job, so it must not change. Declare the job type on all nodes before any node adds a
// job, and pass it to service.Main or [Start], which reject two job types with the same name. Job.Enqueue and
// cluster-wide limits work only on a node that was started with the job type.
//
// Jobs panics if name is empty, run is nil or T cannot be saved; if the function of [LimitBy] or [OnFailure] takes
// a type other than T; if [Shared] is combined with another cluster-wide limit; or if an option has no effect, or
// conflicts with another.
func Jobs[T any](name string, run func(context.Context, T) error, opts ...JobOption) *Job[T] {
	t := &jobType{d: declareJob(name, opts), arg: reflect.TypeFor[T]()}
	t.run = func(ctx context.Context, data []byte) error {
		var arg T
		if err := itemcodec.DecodeValue(data, reflect.ValueOf(&arg)); err != nil {
			return unattemptedError{err}
		}
		if carry.Users.Load() == 0 {
			return run(ctx, arg)
		}
		return hooks.Intercept(ctx, banyan.Step{Handling: true, Kind: "job", To: name, Message: arg}, func(ctx context.Context) error { return run(ctx, arg) })
	}
	if _, err := codec.ValueType(t.arg); err != nil || name == "" || run == nil {
		panic(fmt.Sprintf("place: Jobs %q needs a name, a function, and an argument that can be saved: %v", name, err))
	}
	if err := t.d.checkSharedIsAlone(); err != nil {
		panic(fmt.Sprintf("place: Jobs %q: %v", name, err))
	}
	for _, arg := range t.d.job.args {
		if arg != t.arg {
			panic(fmt.Sprintf("place: Jobs %q: the function of LimitBy or OnFailure takes a %v: use %v", name, arg, t.arg))
		}
	}
	t.mustHaveValidOptions(aJob)
	jobTypes.Store(name, t)
	return &Job[T]{t}
}

// Cron declares a job type that runs on a schedule. At each scheduled time, one job is added for the whole cluster.
// Pass the result to service.Main or [Start]:
//
//	var nightly = place.Cron("export", "0 2 * * *", func(ctx context.Context, at time.Time) error {
//		return export(ctx, at)
//	})
//
// schedule has the syntax of [RemindCron], and Start reports an invalid one. run receives the scheduled time, in
// UTC, however late it runs. The options and retries are those of [Jobs].
//
// After an outage, one job runs for all missed times, and receives the latest. A new job replaces one that has not had
// its first attempt. After that, a job is retried until it succeeds or becomes a [DeadLetter]. If nodes declare
// different schedules, that of the most recently started node is used.
func Cron(name, schedule string, run func(ctx context.Context, at time.Time) error, opts ...JobOption) Placed {
	t := Jobs(name, run, opts...).jobType
	t.mustHaveValidOptions(aCron)
	t.cron = schedule
	if schedule == "" {
		t.cron = " " // Start reports that it is invalid
	}
	uncheckedCrons.Store(name, true)
	return t
}

func (t *jobType) placed() *declaration { return t.d }

func (t *jobType) job() *jobType { return t }

// Add adds a job as part of the current turn of a [Transactional] or [Saved] process. The job commits with the turn
// and runs afterwards; if the turn does not commit, the job is not added. Call Add from a handler, and
// [Job.Enqueue] anywhere else. The job of a constructor is added once, when the process is first stored.
//
// The encoded argument can be up to 1 MiB. The options are [After], [Named] and [Urgent]. Add returns
// [ErrOutboxFull] if too many posts and jobs are pending. If Add fails, the turn fails too, even if the handler
// ignores the error.
func (j *Job[T]) Add(self *banyan.Self, arg T, opts ...PostOption) error {
	if a, _ := hooks.LastSender(self).(*activation); a == nil {
		return fmt.Errorf("place: add job %q: call it from a handler of a placed process, or use Enqueue", j.d.name)
	}
	return j.intercepted(self, arg, opts, true)
}

// Enqueue adds a job from outside a handler, such as from an HTTP request. It returns when the job is durable,
// without waiting for it to run. ctx must carry a node, as for [banyan.Call]. The options and the size limit are
// those of [Job.Add].
//
// In a handler of a [Transactional] or [Saved] process, Enqueue with self behaves like Add. So does it with
// self.Context(), except that [Named] and [Once] then apply to the whole job type. In the function of a db
// transaction, or with its [db.Tx.Context], the job is added once, and only if that commits. If the
// job, step, log entry or keyed request of ctx runs again, an equal job is not added again.
func (j *Job[T]) Enqueue(ctx context.Context, arg T, opts ...PostOption) error {
	if o := combine(opts); !o.named && o.key.ID == "" { // a name or a key belongs to the job type, where Job.Cancel finds it
		ctx = joinTurn(ctx)
	}
	return j.intercepted(ctx, arg, opts, inSavedTurn(ctx) && usersql.TxOf(ctx) == nil)
}

// EnqueueOnce adds a job with an idempotency key, so that repeated requests with the same key add only one job. key
// is the result of [Once] or service.Once. Otherwise EnqueueOnce behaves like [Job.Enqueue] with a key: in a turn, the
// job commits with it.
func (j *Job[T]) EnqueueOnce(ctx context.Context, key banyan.CallOption, arg T, opts ...PostOption) error {
	return j.intercepted(ctx, arg, opts, false, key)
}

func (j *Job[T]) intercepted(ctx context.Context, arg T, opts []PostOption, inTurn bool, key ...banyan.CallOption) error {
	a, _ := hooks.Sender(ctx).(*activation)
	if once := combine(opts).key; once.ID != "" && inTurn {
		err := fmt.Errorf("place: add job %q: place.Once does not apply to a job of a turn: use place.Named", j.d.name)
		refuseTurnOf(ctx, err)
		return err
	} else if once.ID != "" {
		key = []banyan.CallOption{hooks.Once(once)}
	}
	if inTurn && a == nil {
		return fmt.Errorf("place: add job %q: %w", j.d.name, errTurnKilled)
	}
	add := func(ctx context.Context) error {
		item, err := newItem(ctx, "the job argument", j.d.name, reflect.ValueOf(&arg).Elem())
		if err == nil && j.d.job.tenant != nil {
			item.Tenant, err = j.d.job.tenant(item.Data)
		}
		o := combine(opts)
		o.content = reflect.ValueOf(&arg).Elem()
		if err == nil && inTx(ctx) {
			if joined, err := j.addWithTx(ctx, item, arg, o, inTurn, key); joined {
				return err
			}
		}
		if !inTurn {
			return j.enqueueDetached(ctx, item, arg, o, err, key)
		}
		if err == nil && j.d.job.limited() && a.tenure.p.office.jobs[j.d.name] == nil {
			err = errJobNotGiven
		}
		return a.work().enqueueItem("job", item, o, err)
	}
	if carry.Users.Load() == 0 {
		return add(ctx)
	}
	return intercept(ctx, "job", j.d.name, arg, add)
}

// enqueueDetached adds a job whose sender is a desk. err is that of making the item.
func (j *Job[T]) enqueueDetached(ctx context.Context, item store.Item, arg T, o postOptions, err error, key []banyan.CallOption) error {
	compared := placehook.CompareAs[addJob](ctx, addedJob[T]{j.d.name, o.name, o.urgent, arg})
	return j.addDetached(compared, item, reflect.ValueOf(&arg).Elem(), o, err, key)
}

// addDetached is enqueueDetached without the type of the argument.
func (t *jobType) addDetached(ctx context.Context, item store.Item, arg reflect.Value, o postOptions, err error,
	key []banyan.CallOption) error {
	if tx := usersql.TxOf(ctx); tx != nil && err == nil {
		if err := t.enqueueIncoming(ctx, tx, item, arg, o, key); err != nil {
			return fmt.Errorf("place: job %q: %w", t.d.name, err)
		}
		return nil
	}
	if joined := turnForDesk(ctx); joined != nil {
		return t.sendWithTurn(joined, item, arg, o, err, key)
	}
	failed := func() {}
	if err == nil && len(key) == 0 { // else the key is the cause of the desk's turn
		failed, err = identifyDetached(ctx, nil, &item, o.name, arg)
	}
	if err != nil || item.ID == "" { // without an id it has a key, which keeps it from being added twice
		err = t.sendToDesk(ctx, item, o, err, key...)
	} else {
		err = addItemOnce(ctx, item, o.name, func() error { return t.sendToDesk(ctx, item, o, nil, key...) })
	}
	if err != nil {
		failed()
	}
	return err
}

// addedJob is what a repeat of an addJob must have in common with it. Its delay may be computed from the clock.
type addedJob[T any] struct {
	Job, Name string
	Urgent    bool
	Arg       T
}

// Cancel cancels the job that was added outside a turn with the option [Named] and the given name. It is not an
// error if there is no such job. A running job is not retried, and is interrupted only if its type is
// [Interruptible]. In a db transaction or a turn, the cancellation commits with that.
//
// To cancel a job that a handler added, use the function [Cancel].
func (j *Job[T]) Cancel(ctx context.Context, name string) error {
	if joined, err := j.cancelWithTx(ctx, name); joined {
		return err
	}
	return j.cancelAtDesk(ctx, name)
}

func (t *jobType) cancelAtDesk(ctx context.Context, name string) error {
	if joined := turnForDesk(ctx); joined != nil {
		return t.sendWithTurn(joined, store.Item{}, reflect.Value{}, named(name), nil, nil)
	}
	return internals{}.AddOnce(ctx, digestOf("cancel", t.d.name, name), "", func() error {
		return t.sendToDesk(ctx, store.Item{}, named(name), nil)
	})
}

var errJobNotGiven = errors.New("this node was started without the job type: pass it to service.Main or place.Start")

// runningJob is what the context of a job knows.
type runningJob struct {
	id         string
	attempt    int
	answerable bool
	reply      *atomic.Pointer[store.Item]
	run        *workRun

	// These are for StepsOf, and are not set in the context of a step.
	office    *office
	execution *execution
	item      *store.Item
	steps     atomic.Pointer[jobSteps]
}

type runningJobKey struct{}

func runningJobOf(ctx context.Context) *runningJob {
	j, _ := ctx.Value(runningJobKey{}).(*runningJob)
	return j
}

// JobID returns the ID of the job that ctx belongs to, or "" outside a job. Use it as an idempotency key for
// external systems. It is the same in all attempts, and when a cluster restored from a backup adds the job again.
//
// The ID is derived from the work that added the job, from the job's type, and from its argument without times. If the
// argument may differ when that work runs again, name the job with [Named]: the name then takes its place.
func JobID(ctx context.Context) string {
	if j := runningJobOf(ctx); j != nil {
		return j.id
	}
	return ""
}
