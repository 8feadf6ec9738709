// SPDX-License-Identifier: Apache-2.0

package statem

import (
	"fmt"
	"reflect"
	"sync"

	"github.com/banyan-go/banyan/internal/clone"
)

// shownState is a copy of a machine's state for operators, who may ask while a handler runs.
type shownState[St comparable] struct {
	mu    sync.Mutex
	state St
}

// set may be called on nil, before the machine has begun.
func (s *shownState[St]) set(state St) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state = state
}

// String gives only the type of a state that refers to memory, which the machine may be changing.
func (s *shownState[St]) String() string {
	s.mu.Lock()
	state := s.state
	s.mu.Unlock()
	if t := reflect.TypeOf(state); t != nil {
		if plan, err := clone.Of(t); err != nil || !plan.Flat() {
			return t.String()
		}
	}
	return fmt.Sprint(state)
}
