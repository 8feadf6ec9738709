// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/route/internal/balance"
)

// survey replaces the router's guess with the target that is least loaded now, if asking the nodes is worth the time.
// With mu held, which it releases meanwhile.
func (r *Router[S]) survey(
	ctx context.Context, a banyan.Attempt, guess *balance.Target[banyan.PID], req balance.Request[banyan.PID],
) (*balance.Target[banyan.PID], error) {
	if !r.group.WorthAsking(guess) {
		return guess, nil
	}
	left := time.Hour
	if deadline, ok := a.Deadline(); ok {
		left = time.Until(deadline)
	}
	run := &surveyRun{node: r.node, begin: r.begin, mu: &r.mu, survey: r.group.Survey(r.now(), guess, left)}
	if t := run.finish(ctx); t != nil {
		return t, nil
	}
	return r.pick(ctx, r.seen, req) // the targets have changed
}

// surveyRun sends the questions of a balance.Survey, and waits for the answers.
type surveyRun struct {
	node  *banyan.Node
	begin time.Time

	mu      *sync.Mutex // the router's; guards the rest
	survey  *balance.Survey[banyan.PID]
	settled *pace.Latch // of the current round
}

func (s *surveyRun) now() time.Duration { return time.Since(s.begin) }

// finish runs all rounds. With mu held.
func (s *surveyRun) finish(ctx context.Context) *balance.Target[banyan.PID] {
	for s.survey.NextRound(s.now()) {
		s.settled = new(pace.Latch)
		for q := s.survey.NextQuestion(s.now()); q != nil; q = s.survey.NextQuestion(s.now()) {
			if !s.ask(q) {
				s.survey.Unable(q)
			}
		}
		if !s.survey.Settled() && s.wait(ctx, s.settled, s.survey.Timeout(s.now())) != nil {
			break // the call itself reports the error
		}
	}
	return s.survey.Finish(s.now())
}

// ask releases mu while it sends a question.
func (s *surveyRun) ask(q *balance.Question[banyan.PID]) bool {
	s.mu.Unlock()
	defer s.mu.Lock()
	return friend.Of[banyan.Node]().AskLoad(s.node, banyan.Atom(q.Node), q.IDs, q.Limit, q.Hold, func(loads []int) {
		s.mu.Lock()
		s.survey.Answer(s.now(), q, loads)
		latch, settled := s.settled, s.survey.Settled()
		s.mu.Unlock()
		if settled {
			latch.Open()
		}
	})
}

// wait releases mu until the round is settled, at most for timeout.
func (s *surveyRun) wait(ctx context.Context, settled *pace.Latch, timeout time.Duration) error {
	s.mu.Unlock()
	defer s.mu.Lock()
	defer time.AfterFunc(timeout, settled.Open).Stop()
	return settled.Wait(ctx)
}
