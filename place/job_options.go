// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/itemcodec"
	"github.com/banyan-go/banyan/place/internal/permit"
	"github.com/banyan-go/banyan/place/internal/store"
)

// jobOptions are the options that only [Jobs] and [Cron] take. Zero is the default.
type jobOptions struct {
	timeout, grace time.Duration
	deadline       time.Duration
	concurrency    int
	limits         permit.Limits
	shared         string // the name of Shared, whose values are in limits
	// These take the stored argument. They are nil unless the option is given.
	tenant        func(arg []byte) (string, error)
	onFailure     func(ctx context.Context, arg []byte, cause error) (store.Item, error)
	args          []reflect.Type // that they expect
	interruptible bool
	// runsSteps is set for the job of a workflow. It stores its own end, so a repeat does nothing.
	runsSteps bool
}

const (
	defaultJobTimeout  = time.Minute
	defaultConcurrency = 16
	defaultGrace       = 5 * time.Second
	maxTenant          = 100
)

// JobTimeout limits each attempt of a job to d, after which the attempt's context is canceled. It applies to [Jobs]
// and [Cron]. The default is one minute. To limit all attempts together, use [Deadline].
func JobTimeout(d time.Duration) JobOption {
	return option{"JobTimeout", func(decl *declaration) { decl.job.timeout = d }}
}

// Grace sets how long a running job may continue after its node begins to drain or stop, within the deadline of the
// drain. It applies to [Jobs] and [Cron]. The default is five seconds.
//
// After that, the job's context is canceled, and another node runs the job again. The interrupted attempt does not
// count as a failure.
func Grace(d time.Duration) JobOption {
	return option{"Grace", func(decl *declaration) { decl.job.grace = d }}
}

// Interruptible cancels the context of a running job when the job is canceled by [Cancel] or [Job.Cancel], or
// replaced through [Named]. It applies to [Jobs] and [Cron]. By default, a running attempt continues.
//
// An error that the interrupted job returns does not count as a failure, and [OnFailure] is not called. If the job
// returns nil, its [Reply] is still posted. A node that is unreachable for more than about half a minute misses the
// cancellation. For a workflow step, see workflow.AsJob.
func Interruptible() JobOption {
	return option{"Interruptible", func(d *declaration) { d.job.interruptible = true }}
}

// Concurrency limits how many jobs of a type run at a time on each node. It applies to [Jobs] and [Cron]. The
// default is 16. A job that ignores its canceled context counts until its function returns. For a cluster-wide limit,
// use [Limit].
func Concurrency(n int) JobOption {
	return option{"Concurrency", func(d *declaration) { d.job.concurrency = n }}
}

// Limit limits how many jobs of a type run at a time in the whole cluster. It applies to [Jobs] and [Cron]. By
// default there is no cluster-wide limit. Jobs on a node that has been unreachable for more than a few seconds no
// longer count toward it.
func Limit(n int) JobOption {
	return option{"Limit", func(d *declaration) { d.job.limits.Total = max(n, 0) }}
}

// Rate limits a job type to starting n attempts in any period, in the whole cluster. It applies to [Jobs] and
// [Cron]. After a small initial burst, starts are spread evenly over the period. By default there is no rate limit.
func Rate(n int, period time.Duration) JobOption {
	return option{"Rate", func(d *declaration) {
		d.job.limits.Starts, d.job.limits.Period = n, period
		if n <= 0 || period <= 0 {
			d.job.limits.Starts = 0
		}
	}}
}

// LimitBy groups jobs by a key computed from their argument, such as a tenant, and lets at most n jobs with the
// same key run at a time in the whole cluster. It applies to [Jobs] and [Cron]. T must be the job's argument type.
//
// Waiting jobs start round-robin by key, so that the backlog of one key does not delay the others. Pass 0 as n to
// get this fairness without a limit. Without LimitBy, jobs start round-robin by the process that added them.
func LimitBy[T any](key func(T) string, n int) JobOption {
	return option{"LimitBy", func(d *declaration) {
		d.job.limits.PerKey, d.job.args = max(n, 0), append(d.job.args, reflect.TypeFor[T]())
		d.job.tenant = func(data []byte) (_ string, err error) {
			defer guard.Catch(&err, "the key function of LimitBy")
			var arg T
			if err := itemcodec.DecodeValue(data, reflect.ValueOf(&arg)); err != nil {
				return "", err
			}
			k := key(arg)
			if len(k) > maxTenant {
				return fmt.Sprintf("#%x", sha256.Sum256([]byte(k))), nil
			}
			return "=" + k, nil
		}
	}}
}

// OnFailure reports a job's final failure to the entity or singleton that added it. It applies to [Jobs]. When the
// job will not be retried again, message is called with the job's argument and last error, and its result is posted
// to that process. The job then does not become a [DeadLetter]. Register M with [banyan.RegisterCast].
//
// OnFailure has no effect on a job that was not added by an entity or singleton. To report success, use [Reply].
//
// With [errors.Is], err matches as an error from another node does: see [banyan.RemoteError]. No error proves
// that the job has had no effect, so Classify(err).Maybe is true unless it was never attempted. Report a definite
// refusal with Reply.
func OnFailure[T any, M banyan.Note[S], S any](message func(arg T, err error) M) JobOption {
	return option{"OnFailure", func(d *declaration) {
		d.job.args = append(d.job.args, reflect.TypeFor[T]())
		d.job.onFailure = func(ctx context.Context, data []byte, cause error) (_ store.Item, err error) {
			defer guard.Catch(&err, "the function of OnFailure")
			var arg T
			if err := itemcodec.DecodeValue(data, reflect.ValueOf(&arg)); err != nil {
				return store.Item{}, err
			}
			return newMessage[S](ctx, reflect.ValueOf(message(arg, cause)))
		}
	}}
}

// Reply sets the message that a running job posts to the entity or singleton that added it. ctx must be the job's
// context, and M must be registered with [banyan.RegisterCast].
//
// The message is posted only if the job returns nil. It commits with the job's completion, so it is sent once even
// if the job runs several times. If the job was not added by an entity or singleton, Reply returns [ErrNoSender].
//
// Any error from Reply is marked [Permanent]. To report a failed job, use [OnFailure].
func Reply[M banyan.Note[S], S any](ctx context.Context, m M) error {
	j := runningJobOf(ctx)
	item, err := newMessage[S](ctx, reflect.ValueOf(m))
	switch {
	case j == nil:
		err = errors.New("call it with the context of a job")
	case !j.answerable:
		err = fmt.Errorf("%w: add the job from a handler of an entity or singleton, or send the result with place.Post",
			ErrNoSender)
	case err == nil:
		j.reply.Store(&item)
		return nil
	}
	return Permanent(fmt.Errorf("place: reply %T: %w", m, err))
}

func (o *jobOptions) limited() bool {
	return o.limits.Total > 0 || o.limits.PerKey > 0 || o.limits.Starts > 0
}

func positiveOr[N int | time.Duration](n, otherwise N) N {
	if n > 0 {
		return n
	}
	return otherwise
}
