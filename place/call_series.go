// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/place/internal/premise"
)

// Work runs from the top each time, so it makes the same calls. The calls of one type to one receiver are a series, and
// the id of a call is its series and its position there. The receiver stores the outcome under that id, and gives it to
// a repeat. It refuses another message at that position, unless it has had that message at another one: see
// activation_order.go.
//
// A turn numbers its calls in cause.go, and all other work in work_run.go.

// rerunner is a turn or a workRun.
type rerunner interface {
	// derive returns the next call of a series. It must be ended.
	derive(to, message string, content reflect.Value, writes bool, deadline time.Time) (*nestedCall, error)
}

// rerunnerOf returns nil unless the work of ctx may run again.
func rerunnerOf(ctx context.Context) rerunner {
	if c := liveCause(ctx); c != nil {
		return c
	}
	if r := liveRun(ctx); r != nil {
		return r
	}
	return nil
}

// noteOwnEffect is called before the work of ctx sends something that has no position in a series.
func noteOwnEffect(ctx context.Context, to string) error {
	c := liveCause(ctx)
	if c.isProbe() {
		return c.failProbe()
	}
	if err := beforeUntracked(ctx, to); err != nil {
		return err
	}
	if r := liveRun(ctx); r != nil {
		r.builtOn(to, premise.Untracked)
	} else if c != nil {
		c.builtOnLast()
		c.noteChange(to, premise.Untracked)
	}
	return nil
}

// nestedCall is one call of a run, from derive until end.
type nestedCall struct {
	cause *cause   // nil if run is set
	run   *workRun // nil if cause is set

	to      string
	prefix  string // identifies its series
	series  *series
	number  int
	vacated bool // an earlier call of this run had the same position, and has changed nothing
	writes  bool
	began   time.Time
	message reflect.Value // invalid if there is none
	// declaredIdempotent is only for the add log of run. Unlike stamp.idempotent, the receiver does not get it.
	declaredIdempotent bool
	stamp
}

func newNestedCall(to string, content reflect.Value, writes bool) *nestedCall {
	n := &nestedCall{to: to, writes: writes, began: time.Now(), message: content}
	n.sort = stampDerived
	return n
}

func (n *nestedCall) loadTrail() (*calltrail.Attempt, error) {
	if n.run != nil {
		return n.run.trail, nil
	}
	return n.cause.loadTrail()
}

// sendID identifies the call to package premise, regardless of the order of its series.
func (n *nestedCall) sendID() string { return digestOf(n.prefix, n.contentPosition()) }

func (n *nestedCall) premises() *premise.Run {
	if n.run != nil {
		return n.run.premises.Load()
	}
	return n.cause.premises.Load()
}

func (n *nestedCall) end(end callEnd) {
	if !n.writes {
		return
	}
	switch premises := n.premises(); {
	case premises == nil:
	case end.isHarmless():
		premises.Harmless(n.sendID())
	case !end.mayHaveChanged():
		premises.Undelivered(n.sendID())
	}
	if n.run != nil {
		n.run.callEnded(n, end)
	} else {
		n.cause.callEnded(n, end)
	}
}

// callEnd is what a caller knows when its call has ended.
type callEnd struct {
	err          error
	deduplicated bool // the receiver recognizes a repeat
	unchanged    bool // the receiver has reported that neither it nor its own callees have changed
}

func (e callEnd) mayHaveChanged() bool {
	return !e.unchanged && !errors.Is(e.err, banyan.ErrNotDelivered)
}

// isHarmless reports whether the receiver has answered that no run has had an effect with the call.
func (e callEnd) isHarmless() bool { return e.deduplicated && e.unchanged }

var errDiverged = fmt.Errorf("%w: an earlier run of this work sent another message in its place; send the same messages in "+
	"the same order in each run, with ids from place.NewID, or name a new message with place.Once", ErrKeyReused)

// callNumbers gives the calls of one run their positions. Its owner guards it.
type callNumbers struct {
	series map[sortKey]*series
}

type series struct {
	last int
	// first is the digest of the first message, and equals counts the later ones by theirs. Digests ignore times.
	first  string
	equals map[string]int
	// vacant has the positions of calls that got no outcome, or have changed nothing. The same message takes its
	// position again, so the positions do not depend on how often the work has retried or polled.
	vacant map[string][]vacancy
	// diverged says that an earlier run made other calls, so the positions of this one identify nothing.
	diverged bool
}

type position struct{ number, rank int }

type vacancy struct {
	position
	unchanged bool
	// sent is the message if it may have taken effect. Only the very same one may then take its position.
	sent reflect.Value
	// Otherwise one whose times differ only by the time since then may.
	times []time.Time
	since time.Time
}

func (v vacancy) suits(message reflect.Value) bool {
	if v.sent.IsValid() {
		return reflect.DeepEqual(v.sent.Interface(), message.Interface())
	}
	return len(v.times) == 0 || sameButForClock(v.times, timesIn(message), time.Since(v.since))
}

// maxVacant bounds the vacancies for one digest.
const maxVacant = 256

func callID(prefix string, number int) string { return fmt.Sprintf("%x.%d", prefix, number) }

// begin gives n its position in a series, and its id.
func (u *callNumbers) begin(n *nestedCall, prefix string) error {
	s := u.series[keyOf(prefix)]
	if s == nil {
		if u.series == nil {
			u.series = map[sortKey]*series{}
		}
		s = &series{first: n.digest}
		u.series[keyOf(prefix)] = s
	}
	if s.diverged {
		return errDiverged
	}
	var at position
	vacant := s.vacant[n.digest]
	if i := slices.IndexFunc(vacant, func(v vacancy) bool { return v.suits(n.message) }); i >= 0 {
		at, n.vacated = vacant[i].position, vacant[i].unchanged
		s.vacant[n.digest] = slices.Delete(vacant, i, i+1)
	} else {
		at = s.next(n.digest)
	}
	n.prefix, n.series = prefix, s
	n.number, n.id = at.number, callID(prefix, at.number)
	if n.digest != "" {
		n.rank = at.rank
	}
	return nil
}

func (s *series) next(digest string) position {
	s.last++
	if s.last == 1 {
		return position{number: 1, rank: 1}
	}
	if s.equals == nil {
		s.equals = map[string]int{s.first: 1}
	}
	s.equals[digest]++
	return position{number: s.last, rank: s.equals[digest]}
}

// vacate lets an equal message take the position of n.
func (n *nestedCall) vacate(v vacancy) {
	if n.digest == "" || len(n.series.vacant[n.digest]) == maxVacant {
		return
	}
	if n.series.vacant == nil {
		n.series.vacant = map[string][]vacancy{}
	}
	v.position, v.since = position{n.number, n.rank}, n.began
	if !v.sent.IsValid() {
		v.times = timesIn(n.message)
	}
	n.series.vacant[n.digest] = append(n.series.vacant[n.digest], v)
}

// occupy undoes vacate.
func (n *nestedCall) occupy() {
	if vacant, ok := n.series.vacant[n.digest]; ok {
		n.series.vacant[n.digest] = slices.DeleteFunc(vacant, func(v vacancy) bool { return v.number == n.number })
	}
}

// end reports whether the call has had an answer from its handler.
func (u *callNumbers) end(n *nestedCall, end callEnd) (answered bool) {
	err := end.err
	_, ofRuntime := err.(*banyan.OpError)
	undelivered := errors.Is(err, banyan.ErrNotDelivered)
	switch {
	case undelivered, !ofRuntime && isTemporary(err), ofRuntime && end.deduplicated:
		var sent reflect.Value
		if !undelivered && (ofRuntime || errors.Is(err, context.Canceled)) {
			sent = n.message
		}
		n.vacate(vacancy{sent: sent, unchanged: n.vacated})
	case ofRuntime:
	case errors.Is(err, ErrKeyReused) && end.deduplicated:
		n.series.diverged = true
	default:
		return true
	}
	return false
}
