// SPDX-License-Identifier: Apache-2.0

package sched

import "runtime"

// tokens returns all tokens, by id. A retired one is not idle, and has neither a holder nor work.
func (s *Scheduler) tokens() []*token { return *s.idle.all.Load() }

// cpus returns the number of tokens in use.
func (s *Scheduler) cpus() int { return int(s.inUse.Load()) }

// resize adds or retires tokens until there is one for each CPU. Go changes GOMAXPROCS with the limit of a container,
// and notifies nobody. Only the monitor calls it, once it runs.
func (s *Scheduler) resize() {
	want := s.fixedCPUs
	if want == 0 {
		want = runtime.GOMAXPROCS(0)
	}
	want = min(want, maxTokens)
	for s.cpus() < want {
		s.inUse.Add(1)
		s.idle.push(s.unusedToken())
		if s.glen.Load() > 0 {
			s.wakeOne()
		}
	}
	for s.cpus() > want {
		if !s.retireOne() {
			return // all are changing hands: try again at the next tick
		}
	}
}

func (s *Scheduler) unusedToken() *token {
	if last := len(s.retired) - 1; last >= 0 {
		k := s.retired[last]
		s.retired = s.retired[:last]
		return k
	}
	k := &token{id: len(s.tokens())}
	all := append(s.tokens(), k) // readers of the shorter slice do not see the new element
	s.idle.all.Store(&all)
	return k
}

// retireOne retires an idle token, or else that of a turn, which continues detached.
func (s *Scheduler) retireOne() bool {
	if k := s.idle.pop(); k != nil {
		s.retire(k)
		return true
	}
	for _, k := range s.tokens() {
		if r := k.holder.Load(); r != nil && s.detach(k, r, turnBlocks, s.retire) {
			return true
		}
	}
	return false
}

func (s *Scheduler) retire(k *token) {
	k.holder.Store(nil)
	k.guest.Store(nil)
	if g := k.takeLender(); g != nil {
		g.Close()
	}
	s.retired = append(s.retired, k)
	s.inUse.Add(-1)
	s.flush(k)
}
