// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/plaintext"
	"github.com/banyan-go/banyan/place/internal/planner"
	"github.com/banyan-go/banyan/place/internal/store"
)

// MaxAttempts sets after how many failures a job, or a post or reminder of the declared process, becomes a
// [DeadLetter]. The pause between attempts doubles from 100 ms to a minute, with jitter. The default for posts and jobs
// is 20 attempts, which take about ten minutes. Reminders have no limit by default.
func MaxAttempts(n int) Option { return option{"MaxAttempts", func(d *declaration) { d.attempts = n }} }

// RetryFor is like [MaxAttempts], but limits the time since the first failure. The pause between attempts grows to a
// hundredth of the period, but to at least a minute and at most an hour. With both options, the first limit applies.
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
// does not count as a failure. RetryAfter(nil, d) is nil.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &directedError{error: err, after: max(d, firstItemRetry)}
}

// ErrorClass says how to go on after an error. See [Classify].
type ErrorClass struct {
	// Temporary means that the same request may succeed later, and Maybe that it may have taken effect.
	Temporary, Maybe bool
	// These are the marks of [Permanent] and [RetryAfter].
	Permanent  bool
	RetryAfter time.Duration
}

// Classify judges an error as receipts, the scheduler and service.Answer do, for programs that retry on their own.
func Classify(err error) ErrorClass {
	if err == nil {
		return ErrorClass{}
	}
	v, s := classify(err), setbackOf(err)
	return ErrorClass{v.Temporary, v.Maybe, s.Permanent, s.After}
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
	if a, _ := hooks.Sender(ctx).(*activation); a != nil {
		return a.attempt
	}
	if j := runningJobOf(ctx); j != nil {
		return j.attempt
	}
	return 0
}

const (
	defaultAttempts = 20
	firstItemRetry  = 100 * time.Millisecond
	lastItemRetry   = time.Minute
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

// setback is the error of an attempt, in a form that crosses nodes.
type setback struct {
	Text      string
	Permanent bool
	After     time.Duration // if not 0, it is no failure
}

func setbackOf(err error) setback {
	s := setback{Text: guard.ErrorText(err)}
	_ = guard.Call(func() { // a method of err may panic
		if d, ok := errors.AsType[*directedError](err); ok {
			s.Permanent, s.After = d.permanent, d.after
		} else if plaintext.Mentions(s.Text, ErrOutboxFull.Error()) { // back pressure
			s.After = time.Second
		}
	})
	s.Text = strings.ToValidUTF8(s.Text[:min(len(s.Text), maxErrorText)], "?")
	return s
}

// setbackMark begins the text of a post's error that is not a plain failure. Only a text reaches its sender.
const setbackMark = "[banyan:retry "

func (s setback) asError() error {
	if !s.Permanent && s.After == 0 && !strings.HasPrefix(s.Text, setbackMark) {
		return errors.New(s.Text)
	}
	after := s.After
	if s.Permanent {
		after = -1
	}
	return fmt.Errorf("%s%d] %s", setbackMark, after, s.Text)
}

// receivedSetback is the reverse of asError.
func receivedSetback(err error) setback {
	rest, marked := strings.CutPrefix(guard.ErrorText(err), setbackMark)
	number, text, _ := strings.Cut(rest, "] ")
	if n, invalid := strconv.ParseInt(number, 10, 64); marked && invalid == nil {
		return setback{text, n < 0, time.Duration(max(n, 0))}
	}
	return setbackOf(err)
}

// retryPolicy is the one policy of posts, jobs and reminders. Zero is no limit.
type retryPolicy struct {
	attempts int
	period   time.Duration
}

// reminderRetries returns the policy for the reminders of d.
func (d *declaration) reminderRetries() retryPolicy {
	return retryPolicy{max(d.attempts, 0), max(d.retryFor, 0)}
}

// itemRetries returns the policy for jobs of type d, or for posts to it. d may be nil.
func (d *declaration) itemRetries() retryPolicy {
	if d == nil || d.reminderRetries() == (retryPolicy{}) {
		return retryPolicy{attempts: defaultAttempts}
	}
	return d.reminderRetries()
}

// failures is the history of an item or a reminder.
type failures struct {
	count int
	first int64
}

// next adds a setback to the history of the item with the given id, and returns when to try again.
func (r retryPolicy) next(id string, f *failures, s setback, now time.Time) (wait time.Duration, giveUp bool) {
	if s.After > 0 {
		return s.After, false
	}
	if f.count++; f.first == 0 {
		f.first = now.UnixMicro()
	}
	left := time.Duration(math.MaxInt64)
	if r.period > 0 {
		left = r.period - now.Sub(time.UnixMicro(f.first))
	}
	longest := min(max(r.period/100, lastItemRetry), time.Hour)
	wait = jitter(min(firstItemRetry<<min(f.count-1, 20), longest), id, f.count)
	return max(min(wait, left), 1), s.Permanent || left <= 0 || r.attempts > 0 && f.count >= r.attempts
}

// jitter returns 75 to 125 % of d, depending on id and n.
func jitter(d time.Duration, id string, n int) time.Duration {
	return d*3/4 + time.Duration(store.Mix(planner.Hash(id, banyan.Atom(""))+uint64(n))%uint64(d/2+1))
}

// failing has the items and reminders of a node that keep failing.
type failing struct {
	mu    sync.Mutex
	until map[string]time.Time // by id: when it stops counting, since it may have moved to another node
}

const (
	failingAttempts = 8 // after about 13 seconds
	maxFailing      = 1000
)

// note records a failure that is retried after wait.
func (f *failing) note(id string, attempts int, wait time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, known := f.until[id]; attempts >= failingAttempts && (known || len(f.until) < maxFailing) {
		f.until[id] = time.Now().Add(wait + time.Minute)
	}
}

func (f *failing) forget(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.until, id)
}

func (f *failing) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(f.until, func(_ string, t time.Time) bool { return t.Before(now) })
	return len(f.until)
}
