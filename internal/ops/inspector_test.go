// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

// longQuery takes longer than a call does by default, as a profile.
type longQuery struct{ Node banyan.Atom }

func (q longQuery) lasts() time.Duration          { return 8 * time.Second }
func (q longQuery) whom() banyan.Atom             { return q.Node }
func (q longQuery) at(node banyan.Atom) longQuery { return longQuery{node} }

// Call answers.
func (q longQuery) Call(s *inspector, self *banyan.Self) (string, error) {
	return answer(s, self, q, func([]part[string]) string { return "" })
}

func (q longQuery) here(ctx context.Context, s *inspector) (string, error) {
	select {
	case <-time.After(q.lasts()):
		return string(s.node.Name()), nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func init() { banyan.RegisterCall[longQuery]("") }

// A question may take as long as whoever asks waits for the answer, also through another node.
func TestLongQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		sim.Connect("a@sim", "b@sim")
		ctx := banyan.Within(sim.Node("a@sim").Context(t.Context()), 20*time.Second)
		if r, err := put[string](ctx, Through("b@sim", "a@sim"), longQuery{"a@sim"}); err != nil || r != "a@sim" {
			t.Errorf("%q, %v", r, err)
		}
	})
}

// A node that lacks this package runs: it must neither look dead nor hold up a rolling update.
func TestNodeThatCannotTellIsNotMissing(t *testing.T) {
	if (Node{Silent: why(ErrCannotTell)}).Missing() || !(Node{Silent: why(banyan.ErrTimeout)}).Missing() {
		t.Error("only who does not answer is missing")
	}
}
