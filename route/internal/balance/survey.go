// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"math"
	"slices"
	"time"
)

// A router sees only its own calls, and the reports in their replies are out of date by the next call. For long calls,
// LeastLoaded therefore asks the nodes. Two kinds of round alternate until a node grants a claim:
//
//  1. Claim the best guess if it is idle, and ask the other nodes for loads. The round is settled once the claim is
//     granted, or it is refused and another target is idle, or all have answered.
//  2. Claim the least loaded target, unless it has become busier than the runner-up.
//
// A node grants claims one at a time and counts them as load, so routers that see the same idle target do not all get
// it. A node that cannot be asked keeps the router's own estimate. One that is overdue counts as busy, and is not
// waited for again until it has answered.

const (
	// shortCall is the mean latency below which no survey is made.
	shortCall = 2 * time.Millisecond
	// roundTrips is how many round trips to a node a call must be worth.
	roundTrips = 10
	// assumedCall stands for the mean latency until the first reply.
	assumedCall = 40 * time.Millisecond
	// deepQueue is the number of own calls at the best guess with which no target can be idle, and asking gains little.
	deepQueue = 4
	// overdueLoad is added to the estimate for the targets of an overdue node. It then grows by one per typical call.
	overdueLoad = 2
	// busyCalls is for how many typical calls a target that was busy is a worse guess.
	busyCalls = 8

	maxRounds      = 6
	maxSurveyNodes = 8
	maxNodeTargets = 64
)

// WorthAsking reports whether a survey may improve on the result of Pick.
func (g *Group[K]) WorthAsking(guess *Target[K]) bool {
	return len(g.all) > 1 && !guess.health.ejected && guess.out+guess.claims < deepQueue && g.typicalCall() >= shortCall
}

// typicalCall is the mean latency of the targets, without the round trips that are known.
func (g *Group[K]) typicalCall() time.Duration {
	sum, n := 0.0, 0
	for _, t := range g.tiers[Anywhere] {
		if t.latency.n == 0 {
			continue
		}
		n++
		sum += t.latency.v
		if t.latency.v < float64(shortCall) { // short calls do not pay for the lookup
			continue
		}
		if p := g.peers[t.Node]; p != nil {
			sum -= min(float64(p.rtt), t.latency.v)
		}
	}
	if n == 0 {
		return assumedCall
	}
	return time.Duration(sum / float64(n))
}

// Survey chooses the target of one call. It has no clock and sends nothing. It shares the lock of its group.
type Survey[K comparable] struct {
	g       *Group[K]
	nodes   []*surveyNode[K]
	typical time.Duration
	until   time.Duration
	best    *candidate[K] // counts in its target's claims until Finish; nil if all targets are gone

	// The current round.
	round    int
	unsent   []*Question[K]
	waiting  int           // unanswered questions
	timeout  time.Duration // a point in time
	claiming bool          // the claim is unanswered
	sawIdle  bool
	chosen   bool // best is final
}

type surveyNode[K comparable] struct {
	*peer
	candidates []*candidate[K]
	unable     bool
}

type candidate[K comparable] struct {
	*Target[K]
	node     *surveyNode[K]
	load     float64 // valid if answered
	answered bool
}

// Question asks a node for the loads of targets. It claims the first for Hold if its load is at most Limit.
type Question[K comparable] struct {
	Node  string
	IDs   []K
	Limit int // -1 claims nothing
	Hold  time.Duration

	node  *surveyNode[K]
	about []*candidate[K]
	round int // 0 if the survey does not wait for the answer
	sent  time.Duration
}

// Survey begins a survey among the guess, which Pick has just returned, and a sample of the targets that Pick
// considered. left is the time until the deadline of the call. The caller must call Finish.
func (g *Group[K]) Survey(now time.Duration, guess *Target[K], left time.Duration) *Survey[K] {
	s := &Survey[K]{g: g, typical: g.typicalCall()}
	s.until = now + min(s.typical/2, left/4)
	s.add(guess)
	s.prefer(s.nodes[0].candidates[0])
	slowStart := g.opts.SlowFor > 0 && g.manyGrown(now, g.offered)
	for _, i := range g.rand.Perm(len(g.offered)) {
		if t := g.offered[i]; t != guess && (!slowStart || g.rand.Float64() < g.grown(now, t)) {
			s.add(t)
		}
	}
	s.improveGuess(now)
	return s
}

// improveGuess replaces a guess that was busy at a recent survey with an equal one that was not. A right guess saves a
// round trip.
func (s *Survey[K]) improveGuess(now time.Duration) {
	guess := s.best
	if guess.busyUntil <= now {
		return
	}
	score := guess.queue(now) / guess.weight() // its queue includes this survey
	for _, n := range s.nodes {
		for _, c := range n.candidates {
			if n.measured && s.askable(now, n) && c.busyUntil <= now && (c.queue(now)+1)/c.weight() <= score {
				s.prefer(c)
				return
			}
		}
	}
}

func (s *Survey[K]) add(t *Target[K]) {
	i := slices.IndexFunc(s.nodes, func(n *surveyNode[K]) bool { return n.node == t.Node })
	if i < 0 {
		if len(s.nodes) == maxSurveyNodes {
			return
		}
		i = len(s.nodes)
		s.nodes = append(s.nodes, &surveyNode[K]{peer: s.g.peerOf(t)})
	}
	if n := s.nodes[i]; len(n.candidates) < maxNodeTargets {
		n.candidates = append(n.candidates, &candidate[K]{Target: t, node: n})
	}
}

// prefer makes c the best candidate, which the router's other calls then see as loaded.
func (s *Survey[K]) prefer(c *candidate[K]) {
	if s.best != nil {
		s.best.claims--
	}
	s.best = c
	if c != nil {
		c.claims++
	}
}

// NextRound begins a round. It reports false if the survey is over.
func (s *Survey[K]) NextRound(now time.Duration) bool {
	if s.chosen {
		return false
	}
	runnerUp := math.Inf(1)
	if s.round > 0 || s.best.node.overdue(now, s.typical) {
		runnerUp = s.rank(now)
	}
	if s.best == nil || s.round == maxRounds || now >= s.until {
		s.chosen = true
		return false
	}
	s.round++
	s.unsent = nil
	s.waiting = 0
	s.timeout = now
	s.sawIdle = false
	s.claiming = s.askable(now, s.best.node)
	s.chosen = !s.claiming
	asksAll := s.round%2 == 1
	if s.claiming {
		limit := 0
		if !asksAll {
			limit = int(min(max(runnerUp*s.best.weight()-1, s.best.load), math.MaxInt32))
		}
		s.question(s.best.node, limit, s.round)
	}
	for _, n := range s.nodes {
		switch askable := s.askable(now, n); {
		case askable && asksAll && n != s.best.node:
			s.question(n, -1, s.round)
		case !askable && !n.unable && now >= n.askAgain:
			s.question(n, -1, 0)
		}
	}
	return true
}

func (s *Survey[K]) askable(now time.Duration, n *surveyNode[K]) bool {
	return !n.unable && !n.distant(s.typical) && !n.overdue(now, s.typical)
}

func (s *Survey[K]) question(n *surveyNode[K], limit, round int) {
	q := &Question[K]{Node: n.node, Limit: limit, Hold: n.hold(s.typical), node: n, round: round}
	q.about = slices.Clone(n.candidates)
	if i := slices.Index(q.about, s.best); i > 0 {
		q.about[0], q.about[i] = q.about[i], q.about[0]
	}
	for _, c := range q.about {
		q.IDs = append(q.IDs, c.ID)
	}
	s.unsent = append(s.unsent, q)
}

// NextQuestion returns the next question to send in this round, or nil. The claim comes first.
func (s *Survey[K]) NextQuestion(now time.Duration) *Question[K] {
	for len(s.unsent) > 0 {
		q := s.unsent[0]
		s.unsent = s.unsent[1:]
		if q.round != 0 {
			if s.chosen {
				continue
			}
			s.waiting++
			s.timeout = max(s.timeout, now+q.node.timeout(s.typical))
		}
		q.sent = now
		q.node.asked(now)
		return q
	}
	return nil
}

// Unable records that a question could not be sent.
func (s *Survey[K]) Unable(q *Question[K]) {
	q.node.unable = true
	q.node.owes = q.node.owes && q.node.owedFrom < q.sent // the connection to a paused node fills up
	if q.round == 0 {
		return
	}
	s.waiting--
	s.chosen = s.chosen || q.Limit >= 0
}

// Answer records the answer to a question, also after Finish. A negative load means that the target is gone.
func (s *Survey[K]) Answer(now time.Duration, q *Question[K], loads []int) {
	q.node.answered(now - q.sent)
	if len(loads) != len(q.about) {
		return
	}
	for i, c := range q.about {
		c.load, c.answered = float64(loads[i]), true
		if loads[i] < 0 {
			c.load = lastResort
		}
		c.busyUntil = 0
		if c.load > float64(c.out) {
			c.busyUntil = now + busyCalls*s.typical
		}
	}
	if s.chosen || q.round != s.round {
		return
	}
	s.waiting--
	s.sawIdle = s.sawIdle || slices.ContainsFunc(q.about, func(c *candidate[K]) bool {
		return c.load == 0 && c.out+c.claims == 0
	})
	if q.Limit >= 0 {
		s.claiming = false
		s.chosen = loads[0] >= 0 && loads[0] <= q.Limit
	}
}

// Settled reports whether the round needs no further answers.
func (s *Survey[K]) Settled() bool {
	return s.chosen || len(s.unsent) == 0 && (s.waiting == 0 || s.sawIdle && !s.claiming)
}

// Timeout is how much longer to wait for the round to be settled.
func (s *Survey[K]) Timeout(now time.Duration) time.Duration { return min(s.timeout, s.until) - now }

// rank prefers the least loaded candidate, and returns the score of the runner-up. Chance breaks ties, but an
// answer beats an estimate.
func (s *Survey[K]) rank(now time.Duration) (runnerUp float64) {
	s.prefer(nil)
	var best *candidate[K]
	least, equals := math.Inf(1), 0
	runnerUp = least
	for _, n := range s.nodes {
		for _, c := range n.candidates {
			if !s.usable(c) {
				continue
			}
			score := (s.loadOf(now, c) + 1) / c.weight()
			runnerUp = min(runnerUp, max(score, least))
			switch {
			case best == nil || score < least || score == least && c.answered && !best.answered:
				best, least, equals = c, score, 1
			case score == least && c.answered == best.answered:
				equals++
				if s.g.rand.IntN(equals) == 0 {
					best = c
				}
			}
		}
	}
	s.prefer(best)
	return runnerUp
}

func (s *Survey[K]) loadOf(now time.Duration, c *candidate[K]) float64 {
	switch {
	case c.node.overdue(now, s.typical):
		return max(c.queue(now), c.load) + overdueLoad + float64(now-c.node.owedFrom)/float64(s.typical)
	case c.answered:
		return max(c.load, float64(c.out+c.claims))
	}
	return c.queue(now)
}

func (s *Survey[K]) usable(c *candidate[K]) bool {
	return !c.Closed && (!c.health.ejected || s.g.panics)
}

// Finish returns the chosen target, or nil if that may no longer be used.
func (s *Survey[K]) Finish(now time.Duration) *Target[K] {
	if !s.chosen {
		s.rank(now)
	}
	best := s.best
	s.chosen = true
	s.prefer(nil)
	if best == nil || !s.usable(best) {
		return nil
	}
	return best.Target
}
