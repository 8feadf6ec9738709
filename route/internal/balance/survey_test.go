// SPDX-License-Identifier: Apache-2.0

package balance

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

func surveyOf(nodes int) (*Group[int], *Survey[int]) {
	g := New[int](Options{Policy: LeastLoaded}, rand.New(rand.NewPCG(1, 1)))
	var members []Member[int]
	for i := range nodes {
		members = append(members, Member[int]{ID: i, Node: fmt.Sprint(i)})
	}
	g.Set(0, members)
	guess, _ := g.Pick(0, Request[int]{})
	return g, g.Survey(0, guess, time.Hour)
}

// An Erlang node, or one of an earlier release, cannot be asked.
func TestSurveyDoesNotWaitForNodesThatCannotBeAsked(t *testing.T) {
	for _, able := range []int{0, 1} {
		_, s := surveyOf(3)
		for s.NextRound(0) {
			for asked := 0; ; asked++ {
				q := s.NextQuestion(0)
				if q == nil {
					break
				}
				if s.round == 1 && asked < able {
					s.Answer(0, q, []int{1})
				} else {
					s.Unable(q)
				}
			}
			if !s.Settled() {
				t.Fatalf("round %d waits", s.round)
			}
		}
		if chosen := s.Finish(0); chosen == nil || able == 1 && chosen == s.nodes[0].candidates[0].Target {
			t.Errorf("with %d busy targets, it chose %+v", able, chosen)
		}
	}
}

func TestSurveyIsBoundedIfAllClaimsAreRefused(t *testing.T) {
	g, s := surveyOf(100)
	questions := 0
	for s.NextRound(0) {
		for q := s.NextQuestion(0); q != nil; q = s.NextQuestion(0) {
			questions++
			s.Answer(0, q, []int{10 * s.round})
		}
	}
	if s.Finish(0) == nil || questions > maxRounds*maxSurveyNodes {
		t.Errorf("no target, or too many questions: %d", questions)
	}
	for _, target := range g.Targets() {
		if target.claims != 0 {
			t.Errorf("target %d is still claimed", target.ID)
		}
	}
	g.Set(0, nil)
	if len(g.peers) != 0 {
		t.Errorf("%d nodes are remembered", len(g.peers))
	}
}

func TestSurveyDropsATargetThatHasLeft(t *testing.T) {
	g, s := surveyOf(2)
	s.NextRound(0)
	claim := s.NextQuestion(0)
	g.Set(0, nil)
	s.Answer(0, claim, []int{0})
	if chosen := s.Finish(0); chosen != nil {
		t.Errorf("it chose %d", chosen.ID)
	}
}

func TestSurveySeldomIncludesANewTarget(t *testing.T) {
	g, s := surveyOf(3)
	s.Finish(0)
	g.Set(0, []Member[int]{{ID: 0, Node: "0"}, {ID: 1, Node: "1"}, {ID: 2, Node: "2"}, {ID: 3, Node: "new"}})
	included := 0
	for range 100 {
		guess, _ := g.Pick(0, Request[int]{})
		s := g.Survey(0, guess, time.Hour)
		included += len(s.nodes) - 3
		s.Finish(0)
	}
	if included > 20 {
		t.Errorf("it was in %d of 100 surveys", included)
	}
}

func TestFullConnectionKeepsANodeOverdue(t *testing.T) {
	_, s := surveyOf(1)
	s.NextRound(0)
	q := s.NextQuestion(0)
	s.question(q.node, -1, 0)
	s.Unable(s.NextQuestion(time.Second))
	if !q.node.owes {
		t.Error("the first question has been forgotten")
	}
}
