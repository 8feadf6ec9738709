// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"time"

	"github.com/banyan-go/banyan"
)

func init() {
	banyan.RegisterCall[presentCall]("banyan_db_present")
	banyan.RegisterType[presentAnswer]("{}")
}

// presentCall asks a node for the groups that it leads, and how many replicas each has on nodes that are heard.
type presentCall struct{ Cluster uint64 }

type presentAnswer struct {
	Groups []uint64
	Copies []int
}

// Call implements banyan.Query.
func (q presentCall) Call(d *rpcServer, self *banyan.Self) (presentAnswer, error) {
	return answerMember(d, self, q.Cluster, func(context.Context) (presentAnswer, error) { return d.m.led(), nil })
}

// led are the groups that are led here.
func (m *member) led() (a presentAnswer) {
	for _, e := range m.db.engines() {
		for _, st := range e.statuses() {
			if !st.Leading {
				continue
			}
			n := 0
			for _, p := range st.Progress {
				if p.Silent < silentTicks {
					n++
				}
			}
			a.Groups, a.Copies = append(a.Groups, st.Group), append(a.Copies, n)
		}
	}
	return a
}

// present asks all nodes how many replicas each group has. Of those that nobody leads it says nothing.
// On the way it learns who leads.
func (m *member) present(ctx context.Context) map[uint64]int {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	numbers := m.peers.all()
	answers := make([]presentAnswer, len(numbers))
	_ = m.db.world.Each(ctx, len(numbers), func(ctx context.Context, i int) error {
		if numbers[i] == m.number {
			answers[i] = m.led()
		} else {
			answers[i], _ = callPeer(ctx, m, numbers[i], presentCall{m.cluster}) // what it leads is not known
		}
		for _, g := range answers[i].Groups {
			if s, ok := m.db.shards[g].(*spread); ok {
				s.learn(numbers[i])
			}
		}
		return nil // the others are asked all the same
	})
	all := map[uint64]int{}
	for _, a := range answers {
		for i, g := range a.Groups[:min(len(a.Groups), len(a.Copies))] {
			all[g] = max(all[g], a.Copies[i])
		}
	}
	return all
}

// findWork is the number under which leaders are looked for once at a time; see member.once.
const findWork = ^uint64(0) - 5

// findLeaders asks all nodes what they lead, in the background. The larger the cluster, the less often it does.
func (m *member) findLeaders() {
	m.once(findWork, func(ctx context.Context) {
		m.present(ctx)
		_ = m.db.rest(ctx, time.Duration(len(m.peers.all()))*10*time.Millisecond) // an error ends the pause
	})
}
