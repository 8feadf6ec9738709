// SPDX-License-Identifier: Apache-2.0

package banyantest_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/internal/test/warnings"
)

func expectOneRefusal(t *testing.T, log *warnings.Log) {
	t.Helper()
	synctest.Wait()
	const line = `level=ERROR msg="refused a peer whose Banyan build is too old"`
	text := log.String()
	if strings.Count(text, line) != 1 || !strings.Contains(text, `remedy="stop all nodes, and start the new build`) {
		t.Errorf("want one refusal with its remedy in the log:\n%s", text)
	}
}

// withOldPeer runs a test with the nodes new@sim and old@sim, whose version is too old. They are not connected.
func withOldPeer(t *testing.T, test func(t *testing.T, sim *banyantest.Sim, log *warnings.Log)) {
	synctest.Test(t, func(t *testing.T) {
		log := &warnings.Log{}
		sim := banyantest.Cluster(t, banyantest.Nodes("new@sim", "old@sim"),
			banyantest.NodeOptions(log.Option()))
		protocol.Pretend(sim.Node("old@sim"), protocol.Oldest-1)
		test(t, sim, log)
	})
}

type callCounter struct{ calls int }

type countCall struct{}

func (countCall) Call(c *callCounter, _ *banyan.Self) (int, error) {
	c.calls++
	return c.calls, nil
}

func init() { banyan.RegisterCall[countCall]("%count_call") }

func TestCallToOldPeerFailsWithTheRemedy(t *testing.T) {
	withOldPeer(t, func(t *testing.T, sim *banyantest.Sim, log *warnings.Log) {
		old := sim.Node("old@sim")
		counter, err := banyan.SpawnState(old, &callCounter{}, banyan.Name("counter"))
		if err != nil {
			t.Fatal(err)
		}
		ctx := sim.Node("new@sim").Context(t.Context())
		watcher := banyantest.NewProbe(t, old)
		watcher.MonitorNodes()
		for _, refusedAt := range []string{"hello", "handshake"} {
			_, err := banyan.Call(ctx, banyan.At[*callCounter]("counter", old.Name()), countCall{})
			if !errors.Is(err, banyan.ErrNoConnection) || !errors.Is(err, banyan.ErrNotDelivered) ||
				!strings.Contains(err.Error(), "stop all nodes, and start the new build") {
				t.Errorf("refused at the %s: %v", refusedAt, err)
			}
		}
		banyantest.Expect[banyan.NodeUp](watcher, time.Minute)
		banyantest.ExpectNo[banyan.NodeUp](watcher, time.Minute)
		if calls, err := banyan.Call(old.Context(t.Context()), counter, countCall{}); calls != 1 {
			t.Errorf("the first local call is number %d: %v", calls, err)
		}
		expectOneRefusal(t, log)
	})
}

func TestOldPeerIsRefusedWhenItDials(t *testing.T) {
	withOldPeer(t, func(t *testing.T, sim *banyantest.Sim, log *warnings.Log) {
		current, old := sim.Node("new@sim"), sim.Node("old@sim")
		receiver, watcher := banyantest.NewProbe(t, current), banyantest.NewProbe(t, old)
		watcher.MonitorNodes()
		if err := banyan.Send(old.Context(t.Context()), receiver.PID(), banyan.Atom("behind the hello")); err != nil {
			t.Fatal(err)
		}
		banyantest.Expect[banyan.NodeDown](watcher, time.Minute)
		receiver.ExpectNothing(time.Second)
		expectOneRefusal(t, log)
		if nodes := current.Nodes(); len(nodes) != 0 {
			t.Errorf("connected to %v", nodes)
		}
		if err := old.Connect(t.Context(), current.Name()); !errors.Is(err, dist.ErrRefused) {
			t.Errorf("the second attempt: %v, want a refusal in the handshake", err)
		}
		expectOneRefusal(t, log)
	})
}

func TestRefusedPeerConnectsAfterItsUpdate(t *testing.T) {
	withOldPeer(t, func(t *testing.T, sim *banyantest.Sim, _ *warnings.Log) {
		ctx := sim.Node("new@sim").Context(t.Context())
		if err := friend.Of[banyan.Node]().Greet(ctx, "old@sim"); !errors.As(err, new(*protocol.TooOldError)) {
			t.Fatalf("before the update: %v", err)
		}
		sim.Kill("old@sim")
		sim.Restart("old@sim")
		if err := friend.Of[banyan.Node]().Greet(ctx, "old@sim"); err != nil {
			t.Errorf("after the update: %v", err)
		}
	})
}
