// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// meaning is a row of the table in docs/failures.md.
type meaning struct{ status, stored, next string }

func readFailureTable(t *testing.T) map[string]meaning {
	page, err := os.ReadFile("../../docs/failures.md")
	must(t, err)
	_, text, _ := strings.Cut(string(page), "|---|---|---|---|\n")
	text, _, _ = strings.Cut(text, "\n\n")
	table := map[string]meaning{}
	for row := range strings.Lines(text) {
		cells := strings.Split(row, "|")
		for i := range cells {
			cells[i] = strings.ReplaceAll(strings.TrimSpace(cells[i]), "`", "")
		}
		table[cells[1]] = meaning{cells[2], cells[3], cells[4]}
	}
	return table
}

// around applies the rules below the table.
func (outer meaning) around(m meaning) meaning {
	precedence := []string{"422", "503", "500", "declared"}
	if slices.Index(precedence, outer.status) > slices.Index(precedence, m.status) {
		m.status = outer.status
	}
	if outer.stored == "no" {
		m.stored = "no"
	}
	if outer.next != "backoff" {
		m.next = cmp.Or(outer.next, m.next)
	}
	return m
}

// unknownCall is not a message for a fund.
type unknownCall struct{}

func (unknownCall) Call(*earlyFund, *banyan.Self) (bool, error) { return true, nil }

func init() { banyan.RegisterCall[unknownCall]("%test_unknown_call") }

// notUnderstood returns the error of a call to a fund on another node.
func notUnderstood(t *testing.T, ctx context.Context) error {
	ref, err := savedFunds.Of("a").Resolve(ctx)
	must(t, err)
	mistaken, err := banyan.RefOf[*earlyFund](banyan.NodeOf(ctx), ref.PID())
	must(t, err)
	_, err = banyan.Call(ctx, mistaken, unknownCall{})
	return err
}

// failureCase is one chain of errors. Each kind of work fails with it three times, and then succeeds.
type failureCase struct {
	name   string
	cause  string
	layers []string // from the inside
	callee string   // "", or where the callee runs that returns the error
	want   meaning
	err    error
	call   handle[fund]             // whose handler returns err
	runs   map[string]*atomic.Int32 // by the kind of work
}

func (fc *failureCase) attempt(ctx context.Context, work string) error {
	if fc.runs[work].Add(1) > 3 {
		return nil
	}
	if fc.callee == "" {
		return fc.err
	}
	callee := funds
	if (banyan.NodeOf(ctx).Name() == "n0@sim") != (fc.callee == "local") {
		callee = savedFunds
	}
	return fmt.Errorf("passed on: %w", turnOfCase(ctx, callee, fc))
}

func turnOfCase(ctx context.Context, callee *place.Kind[*fund], fc *failureCase, opts ...banyan.CallOption) error {
	_, err := banyan.Call(ctx, callee.Of("a"), fc.call, opts...)
	return err
}

var errorLayers = map[string]func(error) error{
	"place.Temporary": place.Temporary,
	"place.Permanent": place.Permanent,
	"place.NotNow":    func(err error) error { return place.NotNow(err, time.Minute) },
	"service.Error":   func(err error) error { return fmt.Errorf("%w: %w", errBadCoupon, err) },
}

// failureCases has each cause within up to two different layers.
func failureCases(table map[string]meaning) (cases []*failureCase) {
	stacks := [][]string{nil}
	for inner := range errorLayers {
		stacks = append(stacks, []string{inner})
		for outer := range errorLayers {
			if outer != inner {
				stacks = append(stacks, []string{inner, outer})
			}
		}
	}
	for cause := range table {
		if errorLayers[cause] != nil && cause != "service.Error" {
			continue
		}
		for _, layers := range stacks {
			for _, callee := range []string{"", "local", "remote"} {
				fc := &failureCase{name: fmt.Sprint(cause, layers, callee), cause: cause, layers: layers, callee: callee, want: table[cause]}
				fc.runs = map[string]*atomic.Int32{"job": {}, "post": {}, "reminder": {}, "consumer": {}, "step": {}, "call": {}}
				for _, layer := range layers {
					fc.want = table[layer].around(fc.want)
				}
				cases = append(cases, fc)
			}
		}
	}
	return cases
}

// checkAsReply checks the status of the error, and whether a key stores it.
func (fc *failureCase) checkAsReply(t *testing.T, c *servicetest.Cluster) {
	err := fc.err
	if fc.callee != "" {
		ctx := c.On(slices.Index([]string{"local", "remote"}, fc.callee))
		for range 2 {
			err = turnOfCase(ctx, funds, fc, place.Once(fc.name))
		}
		if n := fc.runs["call"].Load(); (n == 1) != (fc.want.stored == "yes") {
			t.Errorf("%s: two calls with one key ran %d times, want stored: %s", fc.name, n, fc.want.stored)
		}
	}
	if got := fmt.Sprint(responseTo(err).status); got != strings.Replace(fc.want.status, "declared", "410", 1) {
		t.Errorf("%s: got the status %s, want %s", fc.name, got, fc.want.status)
	}
}

func (fc *failureCase) checkRuns(t *testing.T, byNext map[string]int32) {
	for _, work := range []string{"job", "post", "reminder", "consumer", "step"} {
		want := byNext[fc.want.next]
		if work == "consumer" && fc.want.next == "backoff" { // it has no MaxAttempts
			want = 4
		}
		if got := fc.runs[work].Load(); got != want {
			t.Errorf("%s: the %s ran %d times, want %d for %q", fc.name, work, got, want, fc.want.next)
		}
	}
}

// setErrors builds the error of each case.
func setErrors(t *testing.T, c *servicetest.Cluster, cases []*failureCase) {
	c.Move(funds, "a", 0)
	c.Move(savedFunds, "a", 1)
	expired, cancel := context.WithTimeout(c.On(0), 0)
	defer cancel()
	_, undelivered := banyan.Call(expired, funds.Of("a"), readFund{})
	causes := map[string]error{
		"A plain error":                  errors.New("declined"),
		"service.Error":                  errBadCoupon,
		"A network error":                &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET},
		"A timeout":                      context.DeadlineExceeded,
		"banyan.ErrReplyLost":            banyan.ErrReplyLost,
		"A call that was not delivered":  undelivered,
		"A call that was not understood": notUnderstood(t, c.On(0)),
		"place.ErrOutboxFull":            place.ErrOutboxFull,
	}
	for _, fc := range cases {
		fc.err = causes[fc.cause]
		if fc.err == nil {
			t.Fatalf("the test has no error for the row %q", fc.cause)
		}
		for _, layer := range fc.layers {
			fc.err = errorLayers[layer](fc.err)
		}
	}
}

func TestFailureTable(t *testing.T) {
	needs.Time(t)
	t.Run("each sort of work", checkEachSortOfWork)
	t.Run("calls and cancellations", checkCallsAndCancellations)
}

func checkEachSortOfWork(t *testing.T) {
	cases := failureCases(readFailureTable(t))
	if want := 8 * 17 * 3; len(cases) != want { // causes, stacks of layers, and callees
		t.Fatalf("got %d cases, want %d", len(cases), want)
	}
	twice := place.MaxAttempts(2)
	log := place.Log[int]("cases")
	owners := place.Entities("owner", zeroState[fund], place.Transactional(), place.Shards(1), twice, log)
	job := place.Jobs("case", func(ctx context.Context, i int) error { return cases[i].attempt(ctx, "job") }, twice)
	step := func(ctx context.Context, i int) (int, error) { return 0, cases[i].attempt(ctx, "step") }
	flow := workflow.Define("case", func(r *workflow.Run, i int) (int, error) {
		_, err := workflow.Step(r, "step", step, i)
		return 0, err
	}, workflow.Jobs(twice))
	declared := []place.Placed{funds, savedFunds, owners, job, flow}
	for i, fc := range cases {
		declared = append(declared, log.Consume(fmt.Sprint("case", i), func(ctx context.Context, _ []place.Logged[int]) error {
			return fc.attempt(ctx, "consumer")
		}))
	}
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		ctx := c.On(0)
		setErrors(t, c, cases)
		for _, fc := range cases {
			fail := newPostedTurn(func(*fund, *banyan.Self) error {
				fc.runs["call"].Add(1)
				return fc.err
			})
			fc.call = handle[fund]{fail.ID}
			fc.checkAsReply(t, c)
		}

		var starts sync.WaitGroup
		for i, fc := range cases {
			post := newPostedTurn(func(_ *fund, self *banyan.Self) error { return fc.attempt(self, "post") })
			reminder := newPostedTurn(func(_ *fund, self *banyan.Self) error { return fc.attempt(self, "reminder") })
			starts.Go(func() {
				inTurn(t, c, owners.Of(fmt.Sprint(i)), func(self *banyan.Self) error {
					return errors.Join(job.Add(self, i), flow.Start(self, fmt.Sprint(i), i),
						place.Post(self, owners.Of(fmt.Sprint("receiver", i)), post),
						place.Remind(self, "r", time.Now(), postedReminder{reminder.ID}))
				})
			})
		}
		starts.Wait()
		inTurn(t, c, owners.Of("log"), func(self *banyan.Self) error { return log.Append(self, 1) })

		c.Pass(2 * time.Second) // no step has succeeded yet
		for i, fc := range cases {
			starts.Go(func() {
				info, err := flow.Of(fmt.Sprint(i)).Get(ctx)
				if err != nil || len(info.Steps) != 1 || !info.Steps[0].InDoubt {
					t.Errorf("%s: got %+v, %v, want a step in doubt", fc.name, info.Steps, err)
				}
			})
		}
		starts.Wait()
		c.Pass(30 * time.Second)
		for _, fc := range cases {
			fc.checkRuns(t, map[string]int32{"never": 1, "backoff": 2, "waits": 4, "after its delay": 1})
		}
		c.Pass(3 * time.Minute)
		for _, fc := range cases {
			fc.checkRuns(t, map[string]int32{"never": 1, "backoff": 2, "waits": 4, "after its delay": 4})
		}
	}, append(declared, servicetest.FewShards())...)
}
