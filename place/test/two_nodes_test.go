// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
)

const noLease = "lease expired: no quorum is reachable"

// logText is what nodes have logged.
type logText struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *logText) count(what string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Count(l.text.Bytes(), []byte(what))
}

// TestTwoNodes: of two nodes each may end in order for a while: the other one goes on with what was placed, and votes
// alone. When that one is killed, the one that is left starts nothing, and says that it is not ready.
func TestTwoNodes(t *testing.T) {
	needs.Time(t)
	log := &logText{}
	withShop(t, 2, func(s *shop) {
		if _, err := s.pay("n0@sim", drawer, 1); err != nil {
			t.Fatal(err)
		}
		money := 1
		for _, end := range [][2]string{{"n0@sim", "n1@sim"}, {"n1@sim", "n0@sim"}} {
			gone, left := end[0], end[1]
			if err := s.node(gone).Cluster.Drain(s.ctx(gone)); err != nil {
				t.Errorf("%s drains: %v", gone, err)
			}
			s.Stop(s.number(gone))
			pass(10 * time.Second) // more than leases last
			r, err := banyan.Call(s.ctx(left), drawer, pay{1, money + 1}, banyan.Timeout(time.Second))
			money++
			if err != nil || r.Money != money || r.Where != banyan.Atom(left) {
				t.Fatalf("without %s: %+v, %v", gone, r, err)
			}
			if err := s.node(left).Placer.Ready(); err != nil {
				t.Errorf("without %s: %v", gone, err)
			}
			must(t, s.Restart(s.number(gone)))
			pass(5 * time.Second)
		}
		before := log.count(noLease)
		s.Sim.Kill("n0@sim") // it votes alone
		pass(10 * time.Second)
		if n := log.count(noLease) - before; n != 1 {
			t.Errorf("the log says %d times that there is no majority", n)
		}
		if s.node("n1@sim").Placer.Ready() == nil {
			t.Error("without the vote it is ready")
		}
		_, err := banyan.Call(s.ctx("n1@sim"), drawer, pay{1, 9}, banyan.Timeout(time.Second))
		if !errors.Is(err, banyan.ErrNotDelivered) && !errors.Is(err, banyan.ErrDied) {
			t.Errorf("without the vote: %v", err)
		}
	}, log.option(), drawer)
}
