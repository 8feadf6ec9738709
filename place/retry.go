// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/internal/turn"
)

// MaxAttempts applies to [Jobs] and [Cron], and to the posts and reminders that [Entities] or a [Singleton]
// receive. It sets the number of failed attempts after which a job, post or reminder becomes a [DeadLetter].
//
// Retries use exponential backoff with jitter, from 100 ms up to a minute. The default for posts and jobs is 20
// attempts, which take about ten minutes. By default, reminders are retried without limit. If one occurrence of a
// repeating reminder becomes a dead letter, the later ones still fire.
//
// The count survives moves and restarts, except for reminders in a custom [Store]. A post whose handler takes more than
// ten seconds can get more than n attempts.
func MaxAttempts(n int) CommonOption {
	return option{"MaxAttempts", func(d *declaration) { d.attempts = n }}
}

// RetryFor applies to the same jobs, posts and reminders as [MaxAttempts]. It limits retries to the given period
// after the first failure. Time spent waiting, as after [NotNow], does not count. If both options are set, retries
// stop at whichever limit is reached first.
//
// The backoff grows to one hundredth of the period, but its maximum is at least a minute and at most an hour.
func RetryFor(period time.Duration) CommonOption {
	return option{"RetryFor", func(d *declaration) { d.retryFor = period }}
}

// Permanent wraps err to prevent retries. A job, post or reminder that fails with the returned error becomes a
// [DeadLetter] immediately. Permanent returns nil if err is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &directedError{error: err, permanent: true}
}

// Continue is the result of a job that has made progress and has more to do, such as one that works through a cursor.
// The job runs again after d, with a minimum of 100 ms, and the attempt does not count as a failure. Pass the job's
// context, and return the result:
//
//	return place.Continue(ctx, time.Minute)
//
// The next run is new work: its calls, posts and jobs take effect even if they equal those of this run, and
// [MaxAttempts], [RetryFor] and [Attempt] start over. To run the same work again later, return [NotNow]. [JobID] stays
// the same in both cases, so take an ID for one round from [NewID].
//
// A result that is joined with another error is a failure, and the same work runs again. Outside a job, Continue
// returns a [Permanent] error.
func Continue(ctx context.Context, d time.Duration) error {
	if j := runningJobOf(ctx); j == nil || j.execution == nil || j.execution.t.d.job.runsSteps {
		return Permanent(errors.New("place.Continue needs the context of a job: return place.NotNow to run this work " +
			"again, or add new work"))
	}
	return continuation(max(d, retry.FirstPause))
}

// continuation is the result of Continue: the time until the next run.
type continuation time.Duration

func (continuation) Error() string { return "the job continues" }

// continuationOf reports whether err is a result of Continue, and has no other cause.
func continuationOf(err error) (time.Duration, bool) {
	for {
		if after, ok := err.(continuation); ok {
			return time.Duration(after), true
		}
		causes := failure.Wrapped(err)
		if len(causes) != 1 {
			return 0, false
		}
		err = causes[0]
	}
}

// retryAfter is NotNow for a delay of Banyan's own, during which the work is not listed as waiting.
func retryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &directedError{error: err, after: max(d, retry.FirstPause)}
}

// RetryAfter is retryAfter for the job of a workflow.
func (internals) RetryAfter(err error, d time.Duration) error { return retryAfter(err, d) }

// NotNow wraps err to request another attempt later, for example because a provider responded with HTTP
// 429. The job, workflow step, post or reminder is retried after d, with a minimum of 100 ms. It keeps its IDs,
// the attempt does not count toward [MaxAttempts], and the wait does not count toward [RetryFor]. Use [Deadline] to
// limit how long a job is retried this way. NotNow returns nil if err is nil.
//
// Like any error, it does not prove that the attempt has had no effect.
//
// If the handler of a call returns the error, it is also [Temporary], and service.Answer sends d in the Retry-After
// header. A job that has made progress, and whose next run is to do more, returns [Continue] instead.
func NotNow(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &directedError{error: err, after: max(d, retry.FirstPause), notNow: true}
}

type directedError struct {
	error
	permanent bool
	notNow    bool
	after     time.Duration
}

func (e *directedError) Unwrap() error { return e.error }

func (e *directedError) Is(target error) bool { return target == turn.ErrRetryAfter && e.after > 0 }

// ownDirectives returns the marks of an error that are not from a callee, the outermost first.
func ownDirectives(err error) (marks []*directedError) {
	switch e := err.(type) {
	case *banyan.NestedError, *banyan.OpError:
		return nil
	case *directedError:
		marks = append(marks, e)
	}
	for _, cause := range failure.Wrapped(err) {
		marks = append(marks, ownDirectives(cause)...)
	}
	return marks
}

// unattemptedError is the error of an attempt that has not reached its function.
type unattemptedError struct{ error }

func (e unattemptedError) Unwrap() error { return e.error }

// Attempt returns the number of the current attempt, starting at 1. Pass the context of a job, or the self of a
// handler that is processing a post or a reminder. For any other context, Attempt returns 0.
func Attempt(ctx context.Context) int {
	if a, _ := hooks.LastSender(ctx).(*activation); a != nil {
		return a.turnWork.attemptNumber() // not work: ctx may be that of a cast, whose turn is over
	}
	if j := runningJobOf(ctx); j != nil {
		return j.attempt
	}
	return 0
}

const maxErrorText = 1000

func setbackOf(err error) retry.Setback {
	v := classify(err)
	own := ownDirectives(failure.Usable(err))
	s := retry.Setback{Text: shortErrorText(guard.ErrorText(err)), Permanent: v.Permanent, After: v.After}
	switch {
	case v.OtherBuild:
		s = waitForBuild(s.Text)
	case v.After > 0:
		s.Asked = len(own) > 0
		s.NotNow = s.Asked && own[0].notNow
		s.Full = wraps(err, ErrOutboxFull)
		s.Blocked = s.NotNow || s.Full || wraps(err, failure.ErrOffline)
	}
	_, s.Unattempted = err.(unattemptedError)
	return s
}

func waitForBuild(text string) retry.Setback {
	return retry.Setback{Text: text, After: retry.FirstBlockedPause, Blocked: true, OtherBuild: true}
}

// waitForIndex is the setback of a post or reminder whose turn could not take a unique value. It is not a failure,
// because the deploy that completes the index can outlast the attempts.
var waitForIndex = retry.Setback{
	Text:    "take a unique value: " + ErrIndexIncomplete.Error(),
	After:   retry.FirstBlockedPause,
	Blocked: true,
}

const (
	// failingAttempts, which take about 13 seconds, raise an alarm. So does a wait of longBuildWait for another build.
	failingAttempts = 8
	longBuildWait   = 5 * time.Minute
)

// decide is retry.Policy.Next, and keeps the metrics and alarms of posts, jobs and reminders.
func (o *office) decide(p retry.Policy, id string, h retry.History, s retry.Setback) retry.Decision {
	d := p.Next(id, h, s, o.p.clock.Now())
	if d.Failed {
		o.failures.Add(1)
	}
	o.noteFailing(id, d)
	o.noteBuildWait(id, s, d)
	return d
}

func (o *office) noteFailing(id string, d retry.Decision) {
	if d.Failed && !d.GiveUp && d.Failures >= failingAttempts {
		o.failing.Note(id, d.Wait)
	}
}

func (o *office) noteBuildWait(id string, s retry.Setback, d retry.Decision) {
	if s.OtherBuild && -o.p.clock.Until(d.BlockedSince) >= longBuildWait {
		o.lastUnknown.Store(&s.Text)
		o.awaitingBuild.Note(id, d.Wait)
	}
}

func shortErrorText(text string) string { return failure.Shorten(text, maxErrorText) }

// postFailure is the answer to a post that has not taken effect. It wraps nothing: the errors of the handler's own
// calls say nothing about the delivery.
type postFailure struct {
	text    string
	verdict failure.Verdict
}

func (e *postFailure) Error() string { return withRetryMark(e.verdict, e.text) }

func postFailureOf(err error) error {
	s := setbackOf(err)
	return &postFailure{s.Text, failure.Verdict{
		Report:    failure.Report{Throttled: s.Blocked && !s.NotNow},
		Directive: failure.Directive{Permanent: s.Permanent, After: s.After, OtherBuild: s.OtherBuild},
	}}
}

// receivedSetback is setbackOf for the error of a delivery.
func receivedSetback(err error) retry.Setback {
	if wraps(err, ErrIndexIncomplete) { // not the error of the handler, which is a postFailure
		return waitForIndex
	}
	s := setbackOf(err)
	_, text, _ := cutRetryMark(guard.ErrorText(err))
	s.Text = shortErrorText(text)
	s.Blocked = s.Blocked || s.After > 0 && answerOf(err).Throttled
	return s
}

// answerOf returns the verdict that the receiver of a post has given, or zero.
func answerOf(err error) failure.Verdict {
	if answer, ok := errors.AsType[*postFailure](err); ok {
		return answer.verdict
	}
	return remoteVerdict(err)
}

// reminderRetries returns the policy for the reminders of d.
func (d *declaration) reminderRetries() retry.Policy {
	return retry.Policy{Attempts: max(d.attempts, 0), Period: max(d.retryFor, 0)}
}

// itemRetries returns the policy for jobs of type d, or for posts to it. d may be nil.
func (d *declaration) itemRetries() retry.Policy {
	if d == nil {
		return retry.Policy{}.OrDefault()
	}
	return d.reminderRetries().OrDefault()
}
