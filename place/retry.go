// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/place/internal/queue"
)

// MaxAttempts applies to [Jobs] and [Cron], and to the posts and reminders that [Entities] or a [Singleton] receive. It
// sets after how many failures one of them becomes a [DeadLetter]. The pause between attempts doubles from 100 ms to a
// minute, with jitter. The default for posts and jobs is 20 attempts, which take about ten minutes. Reminders have no
// limit by default.
func MaxAttempts(n int) Option { return option{"MaxAttempts", func(d *declaration) { d.attempts = n }} }

// RetryFor applies to jobs, posts and reminders, as [MaxAttempts] does. It limits the time since the first failure. The
// pause between attempts grows to a hundredth of the period, but to at least a minute and at most an hour. With both
// options, the first limit applies.
func RetryFor(period time.Duration) Option {
	return option{"RetryFor", func(d *declaration) { d.retryFor = period }}
}

// Permanent marks the error of a job, a post or a reminder that must not be retried: it becomes a [DeadLetter] at
// once. Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &directedError{error: err, permanent: true}
}

// RetryAfter marks the error of a job, a post or a reminder that is to be retried after d, but at least 100 ms. That
// does not count as a failure. As the error of a call it is also [Temporary], and service.Answer sends d in
// Retry-After. RetryAfter(nil, d) is nil.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &directedError{error: err, after: max(d, queue.FirstRetry)}
}

type directedError struct {
	error
	permanent bool
	after     time.Duration
}

func (e *directedError) Unwrap() error { return e.error }

// Attempt returns the number of the attempt at a job, counted from 1. With the self of a handler, it does so for a post
// or a reminder. Elsewhere it returns 0.
func Attempt(ctx context.Context) int {
	if a, _ := hooks.LastSender(ctx).(*activation); a != nil {
		return a.turnWork.attemptNumber() // not work: ctx may be that of a cast, whose turn is over
	}
	if j := runningJobOf(ctx); j != nil {
		return j.attempt
	}
	return 0
}

const (
	defaultAttempts = 20
	maxErrorText    = 1000

	// maxDeaths is how often in a row a node may die during noted attempts at an item. An attempt is noted in the
	// item's row only once there is a reason, so the item has then seen one death more. After its first, an item is
	// a suspect: a node runs one suspect at a time, so that the next death has one culprit.
	maxDeaths = 3
	// suspectRetry is how long a suspect waits if another is running.
	suspectRetry = time.Second
)

var errKillsNodes = Permanent(errors.New("its node died in each of its last attempts: look for a crash or a lack of memory in the log"))

var errOtherSuspect = RetryAfter(errors.New("other work that may kill the node is running"), suspectRetry)

var errNotNoted = RetryAfter(errors.New("the receiver cannot record the attempt in the database"), suspectRetry)

func setbackOf(err error) queue.Setback {
	v := classify(err)
	asked := v.After > 0 && !wraps(err, ErrOutboxFull)
	return queue.Setback{Text: shortErrorText(guard.ErrorText(err)), Permanent: v.Permanent, After: v.After, Asked: asked}
}

// waitForIndex is the setback of a post or reminder whose turn could not take a unique value. It is back pressure,
// because the deploy that completes the index can outlast the attempts. Its text omits the progress of the index,
// because the pause of a post grows only while the text repeats.
var waitForIndex = queue.Setback{Text: "take a unique value: " + ErrIndexIncomplete.Error(), After: backPressurePause}

func shortErrorText(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxErrorText)], "?")
}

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
		Permanent: s.Permanent,
		After:     s.After,
		Throttled: s.IsBackPressure(),
		Withheld:  err == errOtherSuspect || err == errNotNoted,
	}}
}

// receivedSetback is setbackOf for the error of a delivery.
func receivedSetback(err error) queue.Setback {
	if wraps(err, ErrIndexIncomplete) { // not the error of the handler, which is a postFailure
		return waitForIndex
	}
	s := setbackOf(err)
	_, text, _ := cutRetryMark(guard.ErrorText(err))
	s.Text = shortErrorText(text)
	s.Asked = s.Asked && !answerOf(err).Throttled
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
func (d *declaration) reminderRetries() queue.RetryPolicy {
	return queue.RetryPolicy{Attempts: max(d.attempts, 0), Period: max(d.retryFor, 0)}
}

// itemRetries returns the policy for jobs of type d, or for posts to it. d may be nil.
func (d *declaration) itemRetries() queue.RetryPolicy {
	if d == nil || d.reminderRetries() == (queue.RetryPolicy{}) {
		return queue.RetryPolicy{Attempts: defaultAttempts}
	}
	return d.reminderRetries()
}
