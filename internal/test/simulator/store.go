// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"sync"
	"time"

	"github.com/banyan-go/banyan/place"
)

// storeLatency is that of a database on another machine.
const storeLatency = 20 * millisecond

// outsideStore is the place.Store of the kind "vault".
type outsideStore struct {
	mu   sync.Mutex
	rows map[string]storeRow
	slow Duration // added to each request
	// lateSave is called for a save that has succeeded although the next activation had loaded the state.
	lateSave func(name string)
}

type storeRow struct {
	token uint64 // the highest that has loaded it
	loads int
	state *place.State
}

func (s *outsideStore) setSlow(d Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slow = d
}

// travel does not end with a context: a request that has been sent arrives.
func (s *outsideStore) travel() {
	s.mu.Lock()
	delay := storeLatency + s.slow
	s.mu.Unlock()
	time.Sleep(delay.std())
}

func (s *outsideStore) Load(_ context.Context, name string, token uint64) (*place.State, error) {
	s.travel()
	s.mu.Lock()
	defer s.mu.Unlock()
	row := s.rows[name]
	if token < row.token {
		return nil, place.ErrStale
	}
	s.rows[name] = storeRow{token, row.loads + 1, row.state}
	return row.state, nil
}

func (s *outsideStore) Save(_ context.Context, name string, token uint64, state place.State) error {
	loads := s.loadsOf(name)
	s.travel()
	err := s.write(name, token, state)
	if err == nil && s.loadsOf(name) != loads {
		s.lateSave(name)
	}
	return err
}

func (s *outsideStore) loadsOf(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rows[name].loads
}

func (s *outsideStore) write(name string, token uint64, state place.State) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	row := s.rows[name]
	if token != row.token {
		return place.ErrStale
	}
	row.state = &state
	s.rows[name] = row
	return nil
}
