// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// cashier takes money, and then has a printer work, which it may not reach.
type cashier struct{ taken int }

func newCashier(context.Context, *banyan.Self) (*cashier, error) { return &cashier{}, nil }

// charge is handled once. Nested says what its call to the printer comes to, Answer how the caller hears of that.
type charge struct{ Nested, Answer string }

func (m charge) Call(c *cashier, self *banyan.Self) (int, error) {
	c.taken++
	err := printing(self, m.Nested)
	switch m.Answer {
	case "wrapped":
		err = fmt.Errorf("receipt: %w", err)
	case "cause": // what an OpError is about, alone
		err = errors.Unwrap(err)
	case "deferred":
		l := banyan.Defer[int](self)
		_ = l.Fail(err)
		return 0, nil
	case "panic":
		panic(err)
	}
	return 0, err
}

type takings struct{}

func (takings) Call(c *cashier, _ *banyan.Self) (int, error) { return c.taken, nil }

type printer struct{}

// printJob takes its time, or ends the printer.
type printJob struct{ Takes time.Duration }

func (m printJob) Call(*printer, *banyan.Self) (int, error) {
	if m.Takes == 0 {
		panic("out of paper")
	}
	<-time.After(m.Takes)
	return 0, nil
}

// printing is a call that fails in the way asked for.
func printing(self *banyan.Self, how string) error {
	n := self.Node()
	p, err := banyan.SpawnState(n, &printer{})
	if err != nil {
		return err
	}
	end := func() { _ = banyan.SendExit(n.Context(context.Background()), p.PID(), banyan.ErrKill) }
	job, to := printJob{}, banyan.Dest[*printer](p)
	switch how {
	case "nobody":
		end()
	case "killed before":
		go func() { _, _ = banyan.Call(n.Context(context.Background()), p, printJob{2 * time.Second}) }()
		time.AfterFunc(time.Second, end)
		<-time.After(time.Millisecond)
	case "late":
		job.Takes = 4 * time.Second
		defer end()
	case "no link":
		to = banyan.At[*printer]("printer", "nowhere@sim")
		defer end()
	}
	_, err = banyan.Call(self, to, job, banyan.Timeout(3*time.Second))
	return err
}

func init() {
	banyan.RegisterCall[charge]("charge")
	banyan.RegisterCall[takings]("takings")
	banyan.RegisterCall[printJob]("print")
}

// What a server answers is its answer, also if that is what a call of its own came to: only the runtime says of a call
// that nobody has handled it. It is the same on this node and from another.
func TestAnswerIsNoWordOnTheCall(t *testing.T) {
	for nested, meaning := range map[string]error{"nobody": banyan.ErrNoProcess, "killed before": banyan.ErrKilled, "died in it": nil,
		"late": banyan.ErrTimeout, "no link": banyan.ErrNoConnection} {
		for _, answer := range []string{"plain", "wrapped", "cause", "deferred", "panic"} {
			for _, node := range []string{"a@sim", "b@sim"} {
				t.Run(nested+" "+answer+" "+node, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
						a := c.Node("a@sim")
						s, err := banyan.Spawn(c.Node(node), newCashier)
						if err != nil {
							t.Fatal(err)
						}
						ref, err := banyan.RefOf[*cashier](a, s.PID())
						if err != nil {
							t.Fatal(err)
						}
						ctx := a.Context(t.Context())
						defer func() { <-time.After(time.Minute) }() // killed or not, handlers go on until they return
						_, err = banyan.Call(ctx, ref, charge{nested, answer}, banyan.Timeout(time.Minute))
						if err == nil || errors.Is(err, banyan.ErrNotDelivered) || ref.Unreached(err) {
							t.Errorf("it was handled, but the error says otherwise: %v", err)
						}
						if died := answer == "panic"; errors.Is(err, banyan.ErrDied) != died || ref.Failed(err) != died {
							t.Errorf("the server's end: %v, of the target: %v: %v", errors.Is(err, banyan.ErrDied), ref.Failed(err), err)
						} else if died {
							return
						}
						if meaning != nil && !errors.Is(err, meaning) {
							t.Errorf("%v is not %v any more", err, meaning)
						}
						if n, err := banyan.Call(ctx, ref, takings{}); n != 1 || err != nil {
							t.Errorf("charged %d times, %v", n, err)
						}
					})
				})
			}
		}
	}
}

// The runtime says of whom it speaks, on another node too.
func TestRuntimeSpeaksOfTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		a, b := c.Node("a@sim"), c.Node("b@sim")
		ctx := a.Context(t.Context())
		for _, how := range []string{"not there", "not registered for it", "killed before", "died", "link lost"} {
			s, err := banyan.SpawnState(b, &printer{})
			if err != nil {
				t.Fatal(err)
			}
			ref, err := banyan.RefOf[*printer](a, s.PID())
			if err != nil {
				t.Fatal(err)
			}
			kill := func() { _ = banyan.SendExit(b.Context(t.Context()), s.PID(), banyan.ErrKill) }
			job, meaning := printJob{10 * time.Second}, banyan.ErrKilled
			delivered := false
			switch how {
			case "not there":
				kill()
				meaning = banyan.ErrNoProcess
			case "not registered for it":
				ref, err := banyan.RefOf[banyan.Foreign](a, s.PID())
				if err != nil {
					t.Fatal(err)
				}
				_, err = banyan.Call(ctx, ref, banyan.Ask[int]{Term: "what"})
				if !ref.Failed(err) || !errors.Is(err, banyan.ErrNotUnderstood) || !errors.Is(err, banyan.ErrNotDelivered) {
					t.Errorf("%s: %v", how, err)
				}
				continue
			case "killed before":
				go func() { _, _ = banyan.Call(b.Context(t.Context()), s, printJob{10 * time.Second}) }()
				time.AfterFunc(time.Second, kill)
				<-time.After(time.Millisecond)
			case "died":
				time.AfterFunc(time.Second, kill)
				delivered = true
			case "link lost":
				time.AfterFunc(time.Second, func() { c.Reset("a@sim", "b@sim") })
				delivered, meaning = true, banyan.ErrNoConnection
			}
			_, err = banyan.Call(ctx, ref, job, banyan.Timeout(30*time.Second))
			if !ref.Failed(err) || ref.Unreached(err) == delivered || errors.Is(err, banyan.ErrDied) != delivered || !errors.Is(err, meaning) {
				t.Errorf("%s: failed %v, unreached %v, %v", how, ref.Failed(err), ref.Unreached(err), err)
			}
		}
		<-time.After(time.Minute) // killed or not, handlers go on until they return
	})
}
