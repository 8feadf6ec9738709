// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/logqueue"
)

// killTimeout is how long to wait for the end of workers that were killed. Their nodes may not answer.
const killTimeout = 5 * time.Second

// Terminate ends all workers and waits for them: those that take longer than the pool's patience are killed. Should the pool be
// killed in here, they end all the same: they are linked.
func (p *PoolServer) Terminate(self *banyan.Self, _ error) {
	linked := self.Node().Nodes()
	var pids []banyan.PID
	add := func(pid banyan.PID) {
		// The others end with the link, which is lost.
		if pid.Node == self.Node().Name() || slices.Contains(linked, pid.Node) {
			pids = append(pids, pid)
		}
	}
	for pid := range p.byPID {
		add(pid)
	}
	for pid := range p.leaving {
		add(pid)
	}
	if len(pids) == 0 {
		return
	}
	// The last one first, as in a supervisor.
	coldsort.Sort(pids, func(a, b banyan.PID) int { return p.byPID[b] - p.byPID[a] })
	watch, err := banyan.Spawn(self, func(_ context.Context, me *banyan.Self) (*farewell, error) {
		f := &farewell{left: map[banyan.PID]bool{}}
		for _, pid := range pids {
			f.left[pid] = true
			me.Monitor(pid)
		}
		return f, nil
	}, banyan.Linked(), banyan.TrapExits()) // so that it ends with a pool that ends normally, too
	if err != nil { // the node itself ends: it sees them off
		tellEnd(self, pids, banyan.ErrShutdown)
		return
	}
	if awaitEnds(self, watch, pids, banyan.ErrShutdown, p.cfg.patience) {
		return
	}
	late, err := banyan.Call(self, watch, whoIsLeft{})
	if err != nil {
		return
	}
	for _, pid := range late {
		logqueue.Of(self.Node()).Error("worker killed: it did not stop in time", "pool", p.cfg.name, "pid", pid.String(), "patience", p.cfg.patience)
	}
	awaitEnds(self, watch, late, banyan.ErrKill, killTimeout) // one on a node that does not answer ends with the link
}

// tellAgain is when workers are told again to end, to whom the link was full.
const tellAgain = 100 * time.Millisecond

// awaitEnds tells workers to end and waits for that. A link that is full does not hold up the others: it is tried
// again.
func awaitEnds(self *banyan.Self, watch banyan.Ref[*farewell], pids []banyan.PID, reason error, patience time.Duration) (all bool) {
	for until := time.Now().Add(patience); ; {
		pids = tellEnd(self, pids, reason)
		wait := time.Until(until)
		last := len(pids) == 0 || wait <= tellAgain
		if !last {
			wait = tellAgain
		}
		_, err := banyan.Call(self, watch, allGone{}, banyan.Timeout(wait))
		if err == nil || last || !errors.Is(err, banyan.ErrTimeout) {
			return err == nil
		}
	}
}

// tellEnd sends exit signals; it returns those for whom there was no room.
func tellEnd(self *banyan.Self, pids []banyan.PID, reason error) (untold []banyan.PID) {
	for _, pid := range pids {
		if err := banyan.SendExit(banyan.NoWait(self), pid, reason); err != nil && full(err) {
			untold = append(untold, pid)
		}
	}
	return untold
}

// farewell is a helper of a pool that ends: it waits for the workers' ends, which the pool cannot pick out of its own mailbox.
type farewell struct {
	left    map[banyan.PID]bool
	done    banyan.Later[bool]
	waiting bool // done is to be answered
}

// Info hears of ends.
func (f *farewell) Info(_ *banyan.Self, m any) error {
	d, ok := m.(banyan.Down)
	if !ok {
		return nil
	}
	delete(f.left, d.PID)
	if len(f.left) == 0 && f.waiting {
		f.waiting = false
		_ = f.done.Reply(true)
	}
	return nil
}

// allGone is answered when all are.
type allGone struct{}

func (allGone) Call(f *farewell, self *banyan.Self) (bool, error) {
	if len(f.left) > 0 {
		f.done, f.waiting = banyan.Defer[bool](self), true
	}
	return true, nil
}

// whoIsLeft asks for those that have not ended.
type whoIsLeft struct{}

func (whoIsLeft) Call(f *farewell, _ *banyan.Self) (pids []banyan.PID, err error) {
	for pid := range f.left {
		pids = append(pids, pid)
	}
	return pids, nil
}
