// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/supervisor"
)

// callAtLast asks a till as one does whose payment must arrive: see shop.payAtLast.
func (s *shop) callAtLast(from string, to banyan.Dest[*till]) (r receipt, err error) {
	for range 100 {
		r, err = banyan.Call(s.ctx(from), to, pay{1, 3}, banyan.Timeout(200*time.Millisecond))
		if !errors.Is(err, banyan.ErrDied) && !errors.Is(err, banyan.ErrTimeout) && !errors.Is(err, banyan.ErrNotDelivered) {
			break
		}
	}
	return r, err
}

// TestTreeOverNodes: the children of a tree are spread over the nodes. When one dies its children are elsewhere, with
// higher tokens, and the others stay where they are.
func TestTreeOverNodes(t *testing.T) {
	tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("till", newTill), place.Count(6)))
	withShop(t, 3, func(s *shop) {
		before := map[int]receipt{}
		on := map[banyan.Atom]int{}
		for i := range 6 {
			r, err := s.callAtLast("n0@sim", place.To[*till](tree, "till", i))
			if err != nil {
				t.Fatal(i, err)
			}
			before[i] = r
			on[r.Where]++
		}
		if len(on) != 3 {
			t.Errorf("they are on %v", on)
		}
		s.Sim.Kill("n2@sim")
		began := time.Now()
		for i := range 6 {
			r, err := s.callAtLast("n0@sim", place.To[*till](tree, "till", i))
			if err != nil {
				t.Fatal(i, err)
			}
			lost := before[i].Where == "n2@sim"
			if r.Where == "n2@sim" || lost != (r.Token > before[i].Token) || !lost && r.Where != before[i].Where {
				t.Errorf("%d: first %+v, then %+v", i, before[i], r)
			}
		}
		if took := time.Since(began); took > 2500*time.Millisecond {
			t.Errorf("they were away for %v", took)
		}
	}, tree)
}

// where asks each of some children who it is.
func (s *shop) where(from string, tree *place.Supervisor, children ...string) map[string]receipt {
	all := map[string]receipt{}
	for _, child := range children {
		r, err := s.callAtLast(from, place.To[*till](tree, child))
		if err != nil {
			s.t.Fatalf("%s: %v", child, err)
		}
		all[child] = r
	}
	return all
}

// TestTreeOnRequest: children go where they are sent and stay there; what was stopped stays stopped, whatever happens
// to nodes, until it is started again.
func TestTreeOnRequest(t *testing.T) {
	needs.Time(t)
	tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("till", newTill), place.Count(3), place.Saved()),
		supervisor.Worker("other", newTill))
	withShop(t, 3, func(s *shop) {
		ctx := s.ctx("n0@sim")
		all := []string{"till/0", "till/1", "till/2", "other"}
		before := s.where("n0@sim", tree, all...)
		to := banyan.Atom("n0@sim")
		if before["till/0"].Where == to {
			to = "n1@sim"
		}
		if err := tree.Move(ctx, "till/0", to); err != nil {
			t.Fatal(err)
		}
		if r := s.where("n2@sim", tree, "till/0")["till/0"]; r.Where != to || r.Token <= before["till/0"].Token || r.Money != 1 {
			t.Errorf("moved to %s: first %+v, then %+v", to, before["till/0"], r)
		}
		if err := tree.Move(ctx, "till/0", "n9@sim"); err == nil {
			t.Error("moved to a node that is not there")
		}
		why, err := tree.Explain(ctx, "till/0")
		if err != nil || why.Node != to || why.State != "it runs" || len(why.Nodes) != 3 || !why.Nodes[0].Here {
			t.Errorf("explained: %+v, %v", why, err)
		}

		if err := tree.Stop(ctx, "till/1"); err != nil {
			t.Fatal(err)
		}
		pass(100 * time.Millisecond) // all nodes have heard it
		began := time.Now()
		if _, err := banyan.Call(ctx, place.To[*till](tree, "till", 1), pay{1, 4}); !errors.Is(err, place.ErrNowhere) || time.Since(began) > time.Second {
			t.Errorf("a stopped one is called: %v after %v", err, time.Since(began))
		}
		for _, name := range three[1:] {
			s.Kill(s.number(name))
			must(t, s.Restart(s.number(name)))
		}
		ctx = s.ctx("n0@sim")
		if why, err := tree.Explain(ctx, "till/1"); err != nil || why.State == "it runs" {
			t.Errorf("it was stopped: %+v, %v", why, err)
		}
		if err := tree.Restart(ctx, "till/1"); err != nil {
			t.Error(err)
		}
		s.where("n1@sim", tree, all...)
	}, tree, databases(db.Start)) // a node that restarts has lost its database
}

// TestTreeDrains: a node that drains is left by all children before it is done, and no call fails.
func TestTreeDrains(t *testing.T) {
	tree := place.Tree("tree", supervisor.OneForOne, place.Child(supervisor.Worker("till", newTill), place.Count(6)))
	withShop(t, 3, func(s *shop) {
		for _, name := range three[:2] {
			drained := make(chan error, 1)
			go func() { drained <- s.node(name).Cluster.Quiesce(s.ctx(name)) }()
			for done := false; !done; {
				for i := range 6 {
					if _, err := banyan.Call(s.ctx("n2@sim"), place.To[*till](tree, "till", i), pay{1, 5}); err != nil {
						t.Errorf("%d: %v", i, err)
					}
				}
				select {
				case err := <-drained:
					done = true
					if err != nil {
						t.Error(err)
					}
				default:
					pass(time.Millisecond)
				}
			}
			for i := range 6 {
				if r, err := s.callAtLast("n2@sim", place.To[*till](tree, "till", i)); err != nil || r.Where == banyan.Atom(name) {
					t.Errorf("%s has drained: %d is on %v, %v", name, i, r.Where, err)
				}
			}
		}
	}, tree)
}

// TestAllNodesDrain: nodes that are stopped all at once do not wait for each other to take what they have.
func TestAllNodesDrain(t *testing.T) {
	tree := place.Tree("tree", supervisor.OneForOne,
		place.Child(supervisor.Worker("till", newTill), place.Count(6), place.Spread(route.Node)))
	withShop(t, 3, func(s *shop) {
		ctx, cancel := context.WithTimeout(s.On(0), 5*time.Second)
		defer cancel()
		drained := make(chan error, len(three))
		for _, name := range three {
			go func() { drained <- s.node(name).Cluster.Quiesce(ctx) }()
		}
		for range three {
			if err := <-drained; err != nil {
				t.Error(err)
			}
		}
	}, tree)
}

// TestIntensityOverNodes: restarts on all nodes count together. One too many, and all children stop, and start anew.
func TestIntensityOverNodes(t *testing.T) {
	needs.Time(t)
	tree := place.Tree("tree", supervisor.OneForOne, supervisor.Intensity(2, 10*time.Second),
		place.Child(supervisor.Worker("till", newTill), place.Count(3), place.Spread(route.Node)))
	withShop(t, 3, func(s *shop) {
		all := []string{"till/0", "till/1", "till/2"}
		before := s.where("n0@sim", tree, all...)
		for i, child := range all {
			if err := banyan.Cast(s.ctx("n0@sim"), place.To[*till](tree, child), crash{}); err != nil {
				t.Error(err)
			}
			pass(500 * time.Millisecond)
			if i < 2 {
				if now := s.where("n0@sim", tree, all...); now[child].Token != before[child].Token || now[child].Money != 1 {
					t.Errorf("after %d crashes: first %+v, then %+v", i+1, before, now)
				}
				if n := s.restarts("till"); n != i+1 {
					t.Errorf("%d restarts are shown after %d", n, i+1)
				}
			}
		}
		pass(5 * time.Second)
		for child, now := range s.where("n0@sim", tree, all...) {
			if now.Token == before[child].Token {
				t.Errorf("%s goes on after three crashes: %+v", child, now)
			}
		}
	}, tree)
}

// restarts counts those of children with such names, as people see them.
func (s *shop) restarts(name string) (n int) {
	for _, at := range three {
		s.Sim.Node(at).Processes(func(i banyan.ProcessInfo) bool {
			if strings.Contains(i.Label, name) {
				n += int(i.Restarts)
			}
			return true
		})
	}
	return n
}

// TestSubtreesMoveTogether: a supervisor as a child of a tree takes its own children along. All of them have its token.
func TestSubtreesMoveTogether(t *testing.T) {
	needs.Time(t)
	inner := supervisor.New("pair", supervisor.OneForAll, supervisor.Worker("left", newTill, supervisor.With(banyan.Name("left"))),
		supervisor.Worker("right", newTill, supervisor.With(banyan.Name("right"))))
	tree := place.Tree("tree", supervisor.OneForOne, inner)
	withShop(t, 3, func(s *shop) {
		ctx := s.ctx("n0@sim")
		for _, node := range []banyan.Atom{"n1@sim", "n2@sim"} {
			if err := tree.Move(ctx, "pair", node); err != nil {
				t.Fatal(err)
			}
			for _, name := range []banyan.Atom{"left", "right"} {
				r, err := banyan.Call(ctx, banyan.At[*till](name, node), pay{1, 1})
				if err != nil || r.Where != node || r.Token == 0 {
					t.Errorf("%s on %s: %+v, %v", name, node, r, err)
				}
			}
		}
	}, tree)
}

// TestTreeEnds: the end of a significant child is that of the tree.
func TestTreeEnds(t *testing.T) {
	needs.Time(t)
	tree := place.Tree("tree", supervisor.OneForOne, supervisor.AnySignificant, supervisor.Worker("till", newTill),
		supervisor.Process("job", func(self *banyan.Self) error {
			_, err := self.Receive(self)
			return err
		}, supervisor.Transient, supervisor.Significant))
	withShop(t, 3, func(s *shop) {
		s.where("n0@sim", tree, "till")
		ctx := s.ctx("n0@sim")
		job, err := tree.Explain(ctx, "job")
		if err != nil {
			t.Fatal(err)
		}
		pid, ok := s.Sim.Node(string(job.Node)).Whereis("place/tree/job")
		if !ok || banyan.Send(ctx, pid, "done") != nil {
			t.Fatalf("the job is not on %s", job.Node)
		}
		pass(2 * time.Second)
		if why, err := tree.Explain(ctx, "till"); err != nil || why.State == "it runs" {
			t.Errorf("the job is done: %+v, %v", why, err)
		}
		for _, name := range three {
			if _, there := s.Sim.Node(name).Whereis("place/tree/till"); there {
				t.Errorf("the till still runs on %s", name)
			}
		}
	}, tree)
}

// TestTreeShutdownTime: a child that does not end has the time of its Shutdown. Then it is killed, and may run
// elsewhere.
func TestTreeShutdownTime(t *testing.T) {
	needs.Time(t)
	deaf := supervisor.Process("deaf", func(self *banyan.Self) error {
		self.TrapExits(true)
		for {
			if _, err := self.Receive(self.Node().Context(context.Background())); errors.Is(err, banyan.ErrKilled) {
				return err
			}
		}
	}, supervisor.Shutdown(2*time.Second))
	tree := place.Tree("tree", supervisor.OneForOne, deaf, supervisor.Worker("till", newTill))
	withShop(t, 3, func(s *shop) {
		ctx := s.ctx("n0@sim")
		before, err := tree.Explain(ctx, "deaf")
		if err != nil {
			t.Fatal(err)
		}
		to := before.Nodes[1].Node
		began := time.Now()
		if err := tree.Move(ctx, "deaf", to); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < 2*time.Second || took > 2500*time.Millisecond {
			t.Errorf("it was moved after %v", took)
		}
		if now, err := tree.Explain(ctx, "deaf"); err != nil || now.Node != to || now.Token <= before.Token {
			t.Errorf("moved to %s: %+v, %v", to, now, err)
		}
	}, tree)
}

// TestProgramsDiffer: while nodes change to a program whose tree has one more child, that one runs where it is known.
func TestProgramsDiffer(t *testing.T) {
	till := supervisor.Worker("till", newTill)
	older, newer := place.Tree("tree", supervisor.OneForOne, till), place.Tree("tree", supervisor.OneForOne, till, supervisor.Worker("new", newTill))
	withShop(t, 3, func(s *shop) {
		s.where("n0@sim", older, "till")
		ctx := s.ctx("n2@sim")
		s.redeclareOn("n2@sim", newer)
		for _, name := range three[:2] { // so that the new program plans
			if err := s.node(name).Cluster.Quiesce(s.ctx(name)); err != nil {
				t.Error(err)
			}
		}
		for _, name := range three[:2] {
			if err := s.node(name).Cluster.Undrain(s.ctx(name)); err != nil {
				t.Error(err)
			}
		}
		pass(3 * time.Second)
		if err := newer.Move(ctx, "new", "n0@sim"); err == nil {
			t.Error("it was moved to a node that does not know it")
		}
		if r := s.where("n2@sim", newer, "new", "till"); r["new"].Where != "n2@sim" {
			t.Errorf("they are at %+v", r)
		}
		s.where("n0@sim", older, "till")
	}, older)
}
