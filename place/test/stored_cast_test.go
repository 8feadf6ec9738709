// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"flag"
	"maps"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/protocol"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
)

var writeEarlyCastSample = flag.String("write-early-cast-sample", "", "file for the backup of TestBackupHasEarlyCasts")

type (
	// slipTray records the slips that it gets. It postpones those that begin with "late" until it is Ready.
	slipTray struct {
		statem.Machine[string]
		Ready    bool
		Sent     int
		Texts    []string
		TurnIDs  map[string]string // by text
		Handoffs int               // the slips that did not come from the outbox
	}
	slip      struct{ Text slipText }
	slipText  struct{ text string }
	sendSlips struct{} // follows slipPlan
	readTray  struct{}
	// adjustTray makes a tray ready. Next is its next state, if any.
	adjustTray struct {
		Next  string
		Takes time.Duration
	}
	// slipRun is what a run of sendSlips does.
	slipRun struct {
		texts        []string
		calls, fails bool // after the casts
	}
)

var (
	slipTrays  *place.Kind[*slipTray]
	slipPlan   atomic.Pointer[slipRun]
	errSmudged = errors.New("smudged")
)

func declareSlipTrays() {
	const forever = 50 * 365 * 24 * time.Hour // for the sample
	banyan.RegisterCast[slip]("%slip")
	banyan.RegisterCall[sendSlips]("%send_slips")
	banyan.RegisterCall[readTray]("%read_tray")
	banyan.RegisterCall[adjustTray]("%adjust_tray")
	slipTrays = place.Entities("slip_tray", func(context.Context, *banyan.Self) (*slipTray, error) {
		return &slipTray{Machine: statem.In("new"), TurnIDs: map[string]string{}}, nil
	}, place.Shards(8), place.KeepReceipts(forever))
}

func (s slipText) MarshalText() ([]byte, error) {
	if s.text == "smudged" {
		return nil, errSmudged
	}
	return []byte(s.text), nil
}

func (s *slipText) UnmarshalText(text []byte) error {
	s.text = string(text)
	return nil
}

func (m slip) Cast(s *slipTray, self *banyan.Self) error {
	text := m.Text.text
	if strings.HasPrefix(text, "late") && !s.Ready {
		return s.Postpone()
	}
	s.Texts = append(s.Texts, text)
	s.TurnIDs[text] = place.TurnID(self)
	if _, ofCall := self.Deadline(); !ofCall {
		s.Handoffs++
	}
	return nil
}

func (sendSlips) Call(s *slipTray, self *banyan.Self) (bool, error) {
	plan := slipPlan.Load()
	s.Sent++
	for _, text := range plan.texts {
		_ = banyan.Cast(self, slipTrays.Of("in"), slip{slipText{text}}) // an error fails the turn
	}
	if plan.calls {
		if _, err := banyan.Call(self, slipTrays.Of("bystander"), readTray{}); err != nil {
			return false, err
		}
	}
	if plan.fails {
		return false, place.Temporary(errSmudged)
	}
	return true, nil
}

func (readTray) ReadOnly() bool { return true }

func (readTray) Call(s *slipTray, _ *banyan.Self) (trayContents, error) {
	return trayContents{s.Sent, s.Handoffs, s.Texts, s.TurnIDs}, nil
}

type trayContents struct {
	Sent, Handoffs int
	Texts          []string
	TurnIDs        map[string]string
}

func (m adjustTray) Call(s *slipTray, _ *banyan.Self) (bool, error) {
	<-time.After(m.Takes)
	s.Ready = true
	if m.Next != "" {
		s.Next(m.Next)
	}
	return true, nil
}

// runSlips lets the tray "out" cast to the tray "in".
func runSlips(c *servicetest.Cluster, key string, plan slipRun) error {
	slipPlan.Store(&plan)
	_, err := banyan.Call(c.On(0), slipTrays.Of("out"), sendSlips{}, place.Once(key), banyan.Timeout(20*time.Second))
	return err
}

func mustAdjustTray(t *testing.T, c *servicetest.Cluster, key string, m adjustTray) {
	if _, err := banyan.Call(c.On(0), slipTrays.Of(key), m, banyan.Timeout(time.Hour)); err != nil {
		t.Error(err)
	}
}

func expectSlips(t *testing.T, c *servicetest.Cluster, key string, want ...string) trayContents {
	t.Helper()
	got, err := banyan.Call(c.On(0), slipTrays.Of(key), readTray{})
	must(t, err)
	if !slices.Equal(got.Texts, want) {
		t.Errorf("%s has %q, want %q", key, got.Texts, want)
	}
	return got
}

func TestCastsKeepTheirIDsAfterRestore(t *testing.T) {
	for _, calls := range []bool{false, true} {
		declareSlipTrays()
		var backup []byte
		var first map[string]string
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			backup = backUp(t, c)
			must(t, runSlips(c, "k", slipRun{texts: []string{"a", "b"}, calls: calls}))
			first = expectSlips(t, c, "in", "a", "b").TurnIDs
		}, slipTrays)
		servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
			must(t, runSlips(c, "k", slipRun{texts: []string{"b", "a"}, calls: calls})) // as from a map
			c.Pass(5 * time.Second)
			if again := expectSlips(t, c, "in", "b", "a").TurnIDs; !maps.Equal(first, again) || first["a"] == first["b"] {
				t.Errorf("with calls=%v, the turns had the IDs %v, and then %v", calls, first, again)
			}
		}, restoring(backup), slipTrays)
	}
}

func TestEarlyCastKeepsItsIDToItself(t *testing.T) {
	declareSlipTrays()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		if err := runSlips(c, "k", slipRun{texts: []string{"a"}, calls: true, fails: true}); !errors.Is(err, errSmudged) {
			t.Fatalf("got %v, want %v", err, errSmudged)
		}
		must(t, runSlips(c, "k", slipRun{texts: []string{"b"}}))
		if ids := expectSlips(t, c, "in", "a", "b").TurnIDs; ids["a"] == ids["b"] {
			t.Errorf("two messages had the ID %s", ids["a"])
		}
	}, slipTrays)
}

// TestBackupHasEarlyCasts repeats a failed turn whose cast has left, after a restore of the sender, and of both trays:
// in a new backup, and in a sample of the stored format.
func TestBackupHasEarlyCasts(t *testing.T) {
	declareSlipTrays()
	plan := slipRun{texts: []string{"a"}, calls: true, fails: true}
	send := func(c *servicetest.Cluster) {
		if err := runSlips(c, "k", plan); !errors.Is(err, errSmudged) {
			t.Fatalf("got %v, want %v", err, errSmudged)
		}
		c.Pass(10 * time.Second)
		expectSlips(t, c, "in", "a")
	}
	var backup []byte
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		mustAdjustTray(t, c, "out", adjustTray{})
		mustAdjustTray(t, c, "in", adjustTray{})
		early := backUp(t, c)
		send(c)
		for _, keys := range [][]string{{"out"}, {"out", "in"}} {
			mustAdjustTray(t, c, "out", adjustTray{Next: "changed"}) // or else the restore does nothing
			for _, key := range keys {
				_, err := restoreKey(t, c, early, "slip_tray", key, place.RestoreOptions{})
				must(t, err)
			}
			send(c)
			send(c)
		}
		backup = backUp(t, c)
	}, slipTrays)
	if *writeEarlyCastSample != "" {
		must(t, os.WriteFile(*writeEarlyCastSample, backup, 0o644))
	}
	sample, err := os.ReadFile("../testdata/format-5-early-casts.backup")
	must(t, err)
	for _, backup := range [][]byte{backup, sample} {
		servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
			send(c)
			mustAdjustTray(t, c, "out", adjustTray{Next: "changed"})
			_, err := restoreKey(t, c, backup, "slip_tray", "out", place.RestoreOptions{})
			must(t, err)
			send(c)
		}, restoring(backup), slipTrays)
	}
}

func TestRepeatedCastOvertakesPostponedOne(t *testing.T) {
	declareSlipTrays()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		mustAdjustTray(t, c, "out", adjustTray{})
		backup := backUp(t, c)
		plan := slipRun{texts: []string{"late"}}
		must(t, runSlips(c, "k", plan))
		c.Pass(time.Second)
		_, err := restoreKey(t, c, backup, "slip_tray", "out", place.RestoreOptions{})
		must(t, err)
		mustAdjustTray(t, c, "in", adjustTray{})
		must(t, runSlips(c, "k", plan))
		expectSlips(t, c, "in", "late")
		mustAdjustTray(t, c, "in", adjustTray{Next: "open"})
		c.Pass(30 * time.Second)
		expectSlips(t, c, "in", "late")
	}, slipTrays)
}

func TestCastThatCannotBeEncodedFailsTurn(t *testing.T) {
	declareSlipTrays()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		err := runSlips(c, "", slipRun{texts: []string{"a", "smudged"}})
		if err == nil || !strings.Contains(err.Error(), errSmudged.Error()) {
			t.Errorf("got %v, want the error of the marshaler", err)
		}
		c.Pass(10 * time.Second)
		expectSlips(t, c, "in")
		if expectSlips(t, c, "out").Sent != 0 {
			t.Error("the turn has committed")
		}
	}, slipTrays)
}

func TestFullMailboxDoesNotStallCastingTurn(t *testing.T) {
	declareSlipTrays()
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		adjusted := make(chan struct{})
		go func() {
			defer close(adjusted)
			mustAdjustTray(t, c, "in", adjustTray{Takes: 40 * time.Second})
		}()
		c.Pass(time.Second)
		texts := slices.Repeat([]string{"a", "b"}, 50)
		if err := runSlips(c, "", slipRun{texts: texts}); err != nil {
			t.Error(err)
		}
		<-adjusted
		c.Pass(30 * time.Second)
		expectSlips(t, c, "in", texts...)
	}, slipTrays, service.With(banyan.WithMailbox(banyan.Limits{Messages: 50})))
}

func TestEarlierReleaseGetsNoHandoff(t *testing.T) {
	declareSlipTrays()
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		old := banyan.NodeOf(c.On(2))
		protocol.Pretend(old, protocol.Oldest)
		for _, peer := range old.Nodes() { // so that it announces that
			old.Disconnect(peer)
		}
		c.Pass(5 * time.Second)
		send := func(node int, texts ...string) {
			c.Move(slipTrays, "out", 0)
			c.Move(slipTrays, "in", node)
			must(t, runSlips(c, "", slipRun{texts: texts}))
			if out, in := c.Where(slipTrays, "out"), c.Where(slipTrays, "in"); out != 0 || in != node {
				t.Fatalf("the trays are on the nodes %d and %d, want 0 and %d", out, in, node)
			}
		}
		send(1, "new")

		adjusted := make(chan struct{})
		go func() {
			defer close(adjusted)
			mustAdjustTray(t, c, "in", adjustTray{Takes: 2 * time.Second})
		}()
		c.Pass(100 * time.Millisecond)
		must(t, runSlips(c, "", slipRun{texts: []string{"queued"}}))
		c.Move(slipTrays, "in", 2)
		<-adjusted
		c.Pass(time.Second)

		send(2, "a", "b", "c")
		if got := expectSlips(t, c, "in", "new", "queued", "a", "b", "c"); got.Handoffs != 1 {
			t.Errorf("%d handoffs were handled, want only the first", got.Handoffs)
		}
	}, slipTrays)
}
