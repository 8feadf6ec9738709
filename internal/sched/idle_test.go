// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// No token has two holders, and none is lost, while they come back in another order than they left.
func TestIdleTokensHaveOneHolder(t *testing.T) {
	const tokens = 5
	s := New(tokens, nil)
	defer s.Close()
	var holders [tokens]atomic.Int32
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for i := range 20_000 {
				for _, k := range [...]*token{s.idle.pop(), s.idle.pop()} {
					if k == nil {
						continue
					}
					if holders[k.id].Add(1) != 1 {
						t.Errorf("token %d has two holders", k.id)
					}
					if i%64 == 0 {
						runtime.Gosched()
					}
					holders[k.id].Add(-1)
					s.idle.push(k)
				}
			}
		})
	}
	wg.Wait()
	wantIdle(t, s, tokens)
}

func TestTokensAreBounded(t *testing.T) {
	s := New(maxTokens+1, nil)
	defer s.Close()
	wantIdle(t, s, maxTokens)
}

// wantIdle checks that the stack says it has n tokens, and gives n different ones.
func wantIdle(t *testing.T, s *Scheduler, n int) {
	t.Helper()
	said, got := s.idle.len(), map[*token]bool{}
	for k := s.idle.pop(); k != nil && !got[k]; k = s.idle.pop() {
		got[k] = true
	}
	if said != n || len(got) != n {
		t.Errorf("the stack counts %d tokens and has %d, want %d", said, len(got), n)
	}
	for k := range got {
		s.idle.push(k)
	}
}
