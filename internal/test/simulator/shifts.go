// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/supervisor"
)

// An observer does what the uptime monitor does: it changes a partitioned table, which every node follows with a
// subscription, an index and a roster. So these meet all faults and commands.

const (
	shiftKind = "shift"
	shiftKeys = 8
)

// shift is the process of one row.
type shift struct {
	node    *node
	pid     banyan.PID
	key     string
	version int
}

type identifyShift struct{}

func (identifyShift) Call(s *shift, _ *banyan.Self) (int, error) { return s.version, nil }

func init() { banyan.RegisterCall[identifyShift]("%identify_shift") }

var (
	shifts          = roster.New(shiftKind, newShift)
	shiftsByVersion = db.Index("version", func(_ string, version int) (int, bool) { return version, true })
)

func newShift(ctx context.Context, self *banyan.Self, key string, version int) (*shift, error) {
	s := &shift{nodeOf(ctx), self.PID(), key, version}
	w := s.node.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if others := w.runningShifts()[key]; len(others) > 0 && len(w.faults) == 0 && !w.restoredCluster() {
		w.fail(twoHolders, []string{shiftKind}, "%s starts on node %d at %v, and runs on node %d", key, s.node.number, now(), others[0].node.number)
	}
	w.shifts = append(w.shifts, s)
	return s, nil
}

func (s *shift) Terminate(*banyan.Self, error) {
	w := s.node.w
	w.locked(func() { w.shifts = slices.DeleteFunc(w.shifts, func(other *shift) bool { return other == s }) })
}

// runningShifts is called with mu held.
func (w *world) runningShifts() map[string][]*shift {
	running := map[string][]*shift{}
	for _, s := range w.shifts {
		if _, alive := s.node.service.Node.Info(s.pid); alive && s.node.state != nodeGone {
			running[s.key] = append(running[s.key], s)
		}
	}
	return running
}

func startShifts(ctx context.Context, s *service.Service) (service.Running, error) {
	n := nodeOf(ctx)
	table, err := db.NewTable[string, int](ctx, s.DB, shiftKind, db.Partitioned(), shiftsByVersion)
	if err != nil {
		return nil, err
	}
	n.shiftTable = table
	follower := supervisor.Process("follower", n.followShifts)
	tree := supervisor.New("shifts", supervisor.RestForOne, shifts.Spec(), follower)
	_, err = friend.Of[banyan.Node]().KeepRunning(n.ctx, s.Node, shiftKind, func() (banyan.PID, error) { // faults kill it too
		ref, err := tree.Start(s.Node)
		return ref.PID(), err
	})
	return nil, err
}

func (n *node) followShifts(self *banyan.Self) error {
	defer context.AfterFunc(n.w.following, n.shiftTable.Subscribe(self))()
	for {
		if _, err := banyan.ReceiveOf[db.Changed](self, self); err != nil {
			return err
		}
		for shifts.Sync(self, n.loadShifts) != nil {
			if err := sleepFor(self, second); err != nil {
				return err
			}
		}
	}
}

// loadShifts reads only the index. checkShifts compares the roster with a scan, so it finds a wrong entry.
func (n *node) loadShifts(ctx context.Context) (map[string]int, error) {
	return n.readShifts(ctx, func(tx *db.Tx) shiftRows { return shiftsByVersion.Range(tx, db.Range[int]{}) })
}

type shiftRows = iter.Seq2[db.Row[string, int], error]

func (n *node) readShifts(ctx context.Context, query func(*db.Tx) shiftRows) (all map[string]int, err error) {
	err = n.service.DB.View(ctx, func(tx *db.Tx) error {
		all = map[string]int{}
		for row, err := range query(tx) {
			if err != nil {
				return err
			}
			all[row.Key] = row.Value
		}
		return nil
	})
	return all, err
}

func (o *observers) startShifts() {
	o.repeat(2*probeInterval, func(round int) {
		n, done := o.w.pick(round)
		defer done()
		if n == nil || !o.w.eventful() {
			return
		}
		key := fmt.Sprint(round % shiftKeys)
		_ = n.service.DB.Update(n.ctx, func(tx *db.Tx) error { // the roster must follow any outcome
			if round%3 == 2 {
				return n.shiftTable.Delete(tx, key)
			}
			return n.shiftTable.Put(tx, key, round)
		})
	})
}

// awaitShifts checks that each row gets one process with its value, and that no other is left.
func (w *world) awaitShifts() []Violation {
	var err error
	for round := range 10 {
		w.cluster.Pass((3 * second).std())
		err = w.operate(round, operator.checkShifts)
		if err == nil {
			return nil
		}
	}
	return []Violation{violation(neverHappened, []string{shiftKind}, "at %v: %v", now(), err)}
}

func (o operator) checkShifts() error {
	scan := func(tx *db.Tx) shiftRows { return o.node.shiftTable.All(tx, db.Range[string]{}) }
	rows, err := o.node.readShifts(o.ctx, scan)
	if err != nil {
		return err
	}
	var running map[string][]*shift
	o.locked(func() { running = o.runningShifts() })
	if !maps.EqualFunc(rows, running, func(version int, s []*shift) bool { return len(s) == 1 && s[0].version == version }) {
		entries, err := shifts.List(o.ctx)
		return fmt.Errorf("the table has %v, %d keys run, and the roster has %v, %v", rows, len(running), entries, err)
	}
	for key, version := range rows {
		if got, err := banyan.Call(o.ctx, shifts.Of(key), identifyShift{}); err != nil || got != version {
			return fmt.Errorf("key %s answers %d, %v, want %d", key, got, err, version)
		}
	}
	return nil
}
