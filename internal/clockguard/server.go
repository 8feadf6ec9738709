// SPDX-License-Identifier: Apache-2.0

package clockguard

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/wallclock"
)

// ServerName is the registered name of the process that answers other nodes.
const ServerName banyan.Atom = "banyan_clock"

func init() { banyan.RegisterCall[question]("%banyan_clock") }

// guards holds the running *Guard of each *banyan.Node.
var guards sync.Map

// Serve starts the process that answers other nodes. It must run before the node joins a cluster, so that the node's
// clock counts even while it has no Guard.
func Serve(node *banyan.Node) (pid banyan.PID, stop func(), err error) {
	ref, err := banyan.SpawnState(node, &server{wallclock.Of(node)}, banyan.Name(ServerName))
	if err != nil {
		return banyan.PID{}, nil, err
	}
	return ref.PID(), func() {
		if holder, ok := node.Whereis(ServerName); ok && holder == ref.PID() {
			node.Unregister(ServerName) // at once: the node may join again
		}
		_ = banyan.Cast(node.Context(context.Background()), ref, closing{}) // it may have exited with the node
	}, nil
}

type server struct{ clock *wallclock.Clock }

type closing struct{}

func (closing) Cast(_ *server, self *banyan.Self) error {
	self.Stop(nil)
	return nil
}

// question asks a node for its clocks.
type question struct {
	From     banyan.Atom
	Revision uint64 // of the sender's status
}

// answer has times and durations in microseconds.
type answer struct {
	Machine, Time int64
	Status        status
	Lags          []lagRow
}

// status is a node's verdict on itself. It is zero before the first one.
type status struct {
	Revision        uint64 // rises with each change that other nodes must see
	Support         int
	Wrong, Excluded bool
}

type lagRow struct{ By, Age int64 }

func (q question) Call(s *server, self *banyan.Self) (a answer, _ error) {
	if v, ok := guards.Load(self.Node()); ok {
		g := v.(*Guard)
		g.mu.Lock() // the status and the clock's setting change together
		defer g.mu.Unlock()
		g.asked(q)
		a.Status = g.status
	}
	now, _ := s.clock.Read()
	a.Machine, a.Time = now.Machine.UnixMicro(), now.Time.UnixMicro()
	if setting := s.clock.Setting(); setting != nil {
		for _, lag := range setting.Lags {
			a.Lags = append(a.Lags, lagRow{lag.By.Microseconds(), now.At.Sub(lag.Until).Microseconds()})
		}
	}
	return a, nil
}

// reply is an answer in terms of the asking node's monotonic clock.
type reply struct {
	wallclock.Sample
	status
	lags wallclock.Lags // relative to Time
}

func ask(ctx context.Context, node banyan.Atom, q question) (*reply, error) {
	sent := time.Now()
	a, err := banyan.Call(ctx, banyan.At[*server](ServerName, node), q, banyan.Timeout(askTimeout))
	if err != nil {
		return nil, err
	}
	r := &reply{status: a.Status}
	r.Error = time.Since(sent) / 2
	r.At, r.Machine, r.Time = sent.Add(r.Error), time.UnixMicro(a.Machine), time.UnixMicro(a.Time)
	for _, lag := range a.Lags {
		// Counted from sent, a lag does not become younger as nodes pass it back and forth.
		until := sent.Add(-time.Duration(lag.Age) * time.Microsecond)
		r.lags = append(r.lags, wallclock.Lag{By: time.Duration(lag.By) * time.Microsecond, Until: until})
	}
	return r, nil
}

// refine keeps an earlier measurement that is much more precise, if the new one does not contradict it. Otherwise one
// slow answer would make a wrong clock look right.
func (r *reply) refine(earlier *reply) {
	if earlier == nil || r.Error <= earlier.Error+preciseEnough {
		return
	}
	elapsed, margin := r.At.Sub(earlier.At), r.Error+earlier.Error
	machine, node := earlier.Machine.Add(elapsed), earlier.Time.Add(elapsed)
	if r.Machine.Sub(machine).Abs() <= margin && r.Time.Sub(node).Abs() <= margin {
		r.Machine, r.Time, r.Error = machine, node, earlier.Error
	}
}
