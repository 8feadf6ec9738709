// SPDX-License-Identifier: Apache-2.0

package sched

import "sync/atomic"

// maxTokens is what the fields of an idleStack can count.
const maxTokens = 1<<16 - 1

// idleStack holds the tokens that nobody holds. Each call from a goroutine takes one and returns it, so it has no lock.
type idleStack struct {
	all atomic.Pointer[[]*token] // by id; it only grows

	// top is version<<32 | length<<16 | the id of the uppermost token. Each push makes a new version. So a pop fails
	// whose token has left and come back meanwhile, perhaps on top of other tokens.
	top atomic.Uint64
}

func (s *idleStack) len() int { return int(uint32(s.top.Load()) >> 16) }

// pop takes the token that became idle last; nil if there is none.
func (s *idleStack) pop() *token {
	for {
		top := s.top.Load()
		if uint32(top) == 0 {
			return nil
		}
		k := (*s.all.Load())[uint16(top)]
		if s.top.CompareAndSwap(top, top>>32<<32|uint64(k.below.Load())) {
			return k
		}
	}
}

// push adds a token that is the caller's.
func (s *idleStack) push(k *token) {
	for {
		top := s.top.Load()
		if k.below.Load() != uint32(top) { // a store costs much more
			k.below.Store(uint32(top))
		}
		if s.top.CompareAndSwap(top, (top>>16<<16+1<<32+1<<16)|uint64(k.id)) {
			return
		}
	}
}
