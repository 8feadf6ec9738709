// SPDX-License-Identifier: Apache-2.0

package handover

import (
	"testing"
	"time"
)

func TestNext(t *testing.T) {
	const shutdown = 5 * time.Second
	began := time.Unix(1000, 0)
	published := func(p Phase) State { return State{Phase: p, Since: began} }
	withdrawn := func(p Phase) State { return State{Phase: p, Since: began, Withdrawn: true} }
	quieted := State{Phase: Replying, Since: began, Withdrawn: true, Quieted: true}
	for name, c := range map[string]struct {
		from   State
		after  time.Duration
		facts  Facts
		phase  Phase
		action Action
		wait   time.Duration // 0: no timer
	}{
		"stays":                   {State{}, 0, Facts{}, Serving, Wait, 0},
		"moves":                   {State{}, 0, Facts{Goal: Move}, Finishing, Depart, 0},
		"expires":                 {State{}, 0, Facts{Goal: Expire}, Finishing, Depart, 0},
		"is in use after all":     {State{Phase: Finishing, Expiring: true}, 0, Facts{Report: Declined}, Serving, Resume, 0},
		"retires":                 {State{}, 0, Facts{Goal: Retire}, Fencing, Withdraw, 0},
		"serves while it owes":    {State{}, 0, Facts{Goal: Move, Owed: 1}, Quieting, Wait, ReplyPoll},
		"long poll":               {published(Quieting), shutdown, Facts{Goal: Move, Owed: 1}, Finishing, Depart, 0},
		"move is called off":      {published(Quieting), 0, Facts{Owed: 1}, Serving, Wait, 0},
		"removed while quieting":  {withdrawn(Quieting), 0, Facts{Goal: Retire}, Fencing, Wait, 0},
		"long turn in a join":     {published(Finishing), time.Hour, Facts{Goal: Move}, Finishing, Wait, 0},
		"long turn in a drain":    {published(Finishing), shutdown, Facts{Urgent: true}, Killed, Kill, 0},
		"removed while finishing": {published(Finishing), 0, Facts{Goal: Retire}, Finishing, Withdraw, 0},
		"declines":                {published(Finishing), 0, Facts{Report: Declined}, Fencing, Withdraw, 0},
		"terminates in service":   {published(Finishing), time.Hour, Facts{Report: Terminates}, Terminating, Wait, shutdown},
		"slow Terminate":          {published(Terminating), shutdown, Facts{Handled: 1}, Killed, Kill, 0},
		"parks":                   {published(Terminating), time.Hour, Facts{Report: Parks}, Parked, Withdraw, 0},
		"parked until the fence":  {withdrawn(Parked), time.Hour, Facts{}, Parked, Wait, 0},
		"released":                {withdrawn(Parked), 0, Facts{Fenced: true, Owed: 1}, Released, Release, 0},
		"goroutine may reply":     {withdrawn(Parked), 0, Facts{Fenced: true, Owed: 1, Goroutines: 1}, Parked, Wait, ReplyPoll},
		"goroutine has not":       {withdrawn(Parked), ReplyGrace, Facts{Fenced: true, Owed: 1, Goroutines: 1}, Released, Release, 0},
		"slow fence":              {withdrawn(Fencing), time.Hour, Facts{}, Fencing, Wait, 0},
		"fenced":                  {withdrawn(Fencing), 0, Facts{Fenced: true}, Draining, Mark, 0},
		"backlog with progress":   {withdrawn(Draining), shutdown, Facts{Handled: 1}, Draining, Wait, shutdown},
		"backlog without":         {withdrawn(Draining), shutdown, Facts{}, Killed, Kill, 0},
		"drained":                 {withdrawn(Draining), time.Hour, Facts{Report: Drained}, Stopping, Stop, 0},
		"replies before it stops": {withdrawn(Replying), ReplyGrace, Facts{Owed: 1}, Replying, Wait, ReplyPoll},
		"never replies":           {withdrawn(Replying), shutdown, Facts{Owed: 1}, Stopping, Stop, 0},
		"has waited before":       {quieted, ReplyGrace, Facts{Owed: 1}, Stopping, Stop, 0},
		"is killed once":          {withdrawn(Killed), time.Hour, Facts{Goal: Retire}, Killed, Wait, 0},
	} {
		f := c.facts
		f.Now, f.Shutdown = began.Add(c.after), shutdown
		want := Step{Action: c.action}
		if c.wait > 0 {
			want.Until = f.Now.Add(c.wait)
		}
		if next, step := c.from.Next(f); next.Phase != c.phase || step != want {
			t.Errorf("%s: got phase %d and %+v, want %d and %+v", name, next.Phase, step, c.phase, want)
		}
	}
}

func TestLongShutdownDoesNotProlongQuieting(t *testing.T) {
	began := time.Unix(1000, 0)
	facts := Facts{Now: began.Add(maxQuiet), Goal: Move, Owed: 1, Shutdown: time.Hour}
	if next, step := (State{Phase: Quieting, Since: began}).Next(facts); next.Phase != Fencing || step.Action != Withdraw {
		t.Errorf("got phase %d and %+v", next.Phase, step)
	}
}

func TestNoShutdownKillsAtOnce(t *testing.T) {
	if _, step := (State{}).Next(Facts{Goal: Move}); step.Action != Kill {
		t.Errorf("got %+v", step)
	}
}
