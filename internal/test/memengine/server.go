// SPDX-License-Identifier: Apache-2.0

package memengine

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/external"
)

// Server is a database server. Its methods are safe for concurrent use.
type Server struct {
	// mu also guards the clients. It is never held while time passes.
	mu       sync.Mutex
	random   *rand.Rand
	data     *data
	timeline external.Timeline
	skew     time.Duration // of its clock
	// epoch rises whenever all connections break.
	epoch  int
	faults []*Fault
	held   []heldRequest
}

// heldRequest was sent while the server was unreachable, and its caller has given up.
type heldRequest struct {
	host    string
	deliver func()
}

// NewServer returns a server with an empty database. The seed decides latencies, and which requests a fault hits.
func NewServer(seed uint64) *Server {
	s := &Server{random: rand.New(rand.NewPCG(seed, 0))}
	s.Replace()
	return s
}

// Replace puts another server with an empty database in its place. Faults continue.
func (s *Server) Replace() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.data = newData(s.random.Uint64())
	s.timeline = external.Timeline{System: s.timeline.System + 1, Number: 1}
	s.epoch++
}

// now is the server's wall clock. mu must be held.
func (s *Server) now() time.Time { return time.Now().Round(0).Add(s.skew) }

// Fault is a condition of the server, or of the network that leads to it.
type Fault struct {
	// Host limits it to the clients with that name.
	Host string
	// Down refuses connections, and fails the requests that are under way.
	Down bool
	// Unreachable holds requests and replies. A request may arrive afterwards, even if its caller has given up.
	Unreachable bool
	// RefuseCommits fails each commit with external.ErrRefused.
	RefuseCommits bool
	// Latency is the most that is added to each request, and to each reply.
	Latency time.Duration
	// Loss is the probability that the connection of a request breaks. The request is then applied at once, later, or
	// never, and the caller gets an error or waits for its timeout.
	Loss float64
}

// Inject begins a fault, which lasts until end is called. Faults may overlap.
func (s *Server) Inject(f Fault) (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = append(s.faults, &f)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.faults = slices.DeleteFunc(s.faults, func(other *Fault) bool { return other == &f })
		s.held = slices.DeleteFunc(s.held, func(r heldRequest) bool {
			reachable := !s.faultOf(r.host).Unreachable
			if reachable {
				time.AfterFunc(s.upTo(latestArrival), r.deliver)
			}
			return reachable
		})
	}
}

// faultOf combines the faults that apply to a host. mu must be held.
func (s *Server) faultOf(host string) (sum Fault) {
	for _, f := range s.faults {
		if f.Host == "" || f.Host == host {
			sum.Down = sum.Down || f.Down
			sum.Unreachable = sum.Unreachable || f.Unreachable
			sum.RefuseCommits = sum.RefuseCommits || f.RefuseCommits
			sum.Latency += f.Latency
			sum.Loss = max(sum.Loss, f.Loss)
		}
	}
	return sum
}

// upTo returns a random duration. mu must be held.
func (s *Server) upTo(most time.Duration) time.Duration {
	return time.Duration(s.random.Int64N(int64(most) + 1))
}

// Standby is a replica that has stopped receiving changes.
type Standby struct{ data *data }

// Standby returns a replica that has all commits so far, and gets no later ones.
func (s *Server) Standby() *Standby {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Standby{s.data.clone()}
}

// Failover breaks all connections, and begins a new timeline on a standby, or with nil on a synchronous one. The clock
// of the new server is ahead by skew.
func (s *Server) Failover(to *Standby, skew time.Duration) {
	const loggedAhead = 32 // values of a sequence of PostgreSQL
	s.mu.Lock()
	defer s.mu.Unlock()
	if to != nil {
		s.data = to.data.clone()
	}
	s.data.sequence += s.random.Uint64N(loggedAhead + 1)
	s.skew = skew
	s.timeline.Number++
	s.epoch++
}
