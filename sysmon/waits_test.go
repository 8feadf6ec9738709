// SPDX-License-Identifier: Apache-2.0

package sysmon

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/measure"
	"github.com/banyan-go/banyan/internal/sched"
)

type resizer struct{}

// resize blocks its handler until the test is over.
type resize struct{ over <-chan struct{} }

func (resize) Immutable() {}

func (m resize) Cast(*resizer, *banyan.Self) error {
	<-m.over
	return nil
}

func startResizer(t *testing.T, n *banyan.Node, options ...banyan.SpawnOption) banyan.Ref[*resizer] {
	t.Helper()
	ref, err := banyan.SpawnState(n, &resizer{}, options...)
	if err != nil {
		t.Fatal(err)
	}
	return ref
}

func block(t *testing.T, n *banyan.Node, ref banyan.Ref[*resizer]) {
	t.Helper()
	if err := banyan.Cast(n.Context(t.Context()), ref, resize{t.Context().Done()}); err != nil {
		t.Fatal(err)
	}
}

// nodeWithWaiter returns a node whose only token is held, so that the process "thumbnails" waits for its turn until
// virtual time advances.
func nodeWithWaiter(t *testing.T) *banyan.Node {
	n := banyantest.Node(t, banyantest.With(banyan.WithWorkers(1)))
	holder, waiter := startResizer(t, n), startResizer(t, n, banyan.Name("thumbnails"))
	block(t, n, holder)
	synctest.Wait()
	block(t, n, waiter)
	return n
}

func TestLongWaitHysteresis(t *testing.T) {
	const never = -1
	for name, test := range map[string]struct {
		limit        time.Duration
		waits        []time.Duration // at each poll, in ms; nothing waits afterwards
		set, cleared int             // polls
	}{
		"sustained":       {0, []time.Duration{500, 1500, 2500, 3500}, 3, 7},
		"between limits":  {0, []time.Duration{1000, 1000, 1000, 400, 400, 400, 400, 400, 300, 300}, 2, 11},
		"below the limit": {0, []time.Duration{900, 900, 900, 900, 900}, never, never},
		"bursts":          {0, []time.Duration{1000, 2000, 900, 1900, 2900, 0, 30_000}, never, never},
		"own limit":       {100 * time.Millisecond, []time.Duration{100, 100, 100}, 2, 6},
		"disabled":        {-1, []time.Duration{5000, 5000, 5000, 5000}, never, never},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := nodeWithWaiter(t)
				task := nodeHooks.Waits(n).Task
				limit := Limits{TurnWait: test.limit}.withDefaults().TurnWait
				alarms := core{active: map[subject]*active{}}
				var state turnWaits
				setAt, clearedAt := never, never
				for poll := range 20 {
					var waits sched.Waits
					if poll < len(test.waits) {
						waits = sched.Waits{Ready: 1, Longest: test.waits[poll] * time.Millisecond, Task: task}
					}
					now := time.Unix(int64(poll), 0)
					set, cleared := alarms.step(now, state.step(now, waits, limit, n))
					if len(set) > 0 {
						setAt = poll
					}
					if len(cleared) > 0 {
						clearedAt = poll
					}
				}
				if setAt != test.set || clearedAt != test.cleared {
					t.Errorf("set at %d and cleared at %d, want %d and %d", setAt, clearedAt, test.set, test.cleared)
				}
			})
		})
	}
}

func TestLongWaitNamesServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := nodeWithWaiter(t)
		waits := nodeHooks.Waits(n)
		waits.Ready, waits.Longest = 998, 2345*time.Millisecond
		const want = "998 ready processes are waiting for a turn; thumbnails (*sysmon.resizer) has waited longest, " +
			"for 2.3s, with a message of type sysmon.resize"
		if got := describeWaits(waits, n); got != want {
			t.Errorf("the text is %q, want %q", got, want)
		}
	})
}

// A server that waits for its turn is not in a handler, also when there are more goroutines than waiting servers.
func TestWaitingServerIsNotStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := nodeWithWaiter(t)
		g := newGauges(n)
		limits := Limits{}.withDefaults()
		var readings []Reading
		for poll := range 3 { // the scheduler's clock does not move, so the server keeps waiting
			readings, _ = g.read(time.Now().Add(time.Duration(poll)*10*limits.Handler), &limits)
		}
		var stuck []string
		for _, r := range readings {
			if r.Kind == LongHandler {
				stuck = append(stuck, r.On)
			}
		}
		if len(stuck) != 1 || stuck[0] == "thumbnails" {
			t.Errorf("stuck: %q, want only the server that is in its handler", stuck)
		}
	})
}

func plainImporter(*banyan.Self) error { return nil }

// This also checks that the root package finds a plain process from its task.
func TestLongWaitNamesPlainProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t, banyantest.With(banyan.WithWorkers(1)))
		block(t, n, startResizer(t, n))
		synctest.Wait()
		pid, err := banyan.Go(n, plainImporter)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		waits := nodeHooks.Waits(n)
		want := "1 ready process is waiting for a turn; " + pid.String() + " (sysmon.plainImporter) has waited"
		if got := describeWaits(waits, n); !strings.HasPrefix(got, want) {
			t.Errorf("the text is %q, want the prefix %q", got, want)
		}
		<-time.After(time.Second)
		if got := describeWaits(waits, n); !strings.Contains(got, pid.String()) {
			t.Errorf("after the process has exited, the text is %q", got)
		}
	})
}

func TestBlockedHandlersDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t, banyantest.With(banyan.WithWorkers(1)))
		refs := make([]banyan.Ref[*resizer], 1000)
		for i := range refs {
			refs[i] = startResizer(t, n)
		}
		for _, ref := range refs {
			block(t, n, ref)
		}
		g := newGauges(n)
		limits := Limits{TurnWait: time.Millisecond, Handler: -1}.withDefaults()
		poll := func(after time.Duration) (reported bool, wait float64) {
			<-time.After(after)
			readings, _ := g.read(time.Now(), &limits)
			var history remembered
			history.add(g.moment)
			series := history.last(time.Now().Add(time.Second), time.Second, 1).Series
			i := slices.IndexFunc(series, func(s measure.Series) bool { return s.Measure == measure.TurnWait })
			return slices.ContainsFunc(readings, func(r Reading) bool { return r.Kind == LongWait }), series[i].Values[0]
		}
		// The scheduler needs some ticks to start that many turns.
		if reported, wait := poll(5 * time.Millisecond); !reported || wait <= 0 {
			t.Errorf("while the turns start: reported = %v, wait = %v s", reported, wait)
		}
		for range 5 {
			if reported, wait := poll(time.Second); reported || wait != 0 {
				t.Errorf("while the turns are blocked: reported = %v, wait = %v s", reported, wait)
			}
		}
	})
}
