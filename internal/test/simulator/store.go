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
}

type storeRow struct {
	token uint64 // the highest that has loaded it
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
	s.rows[name] = storeRow{token, row.state}
	return row.state, nil
}

func (s *outsideStore) Save(_ context.Context, name string, token uint64, state place.State) error {
	s.travel()
	return s.write(name, token, state)
}

func (s *outsideStore) write(name string, token uint64, state place.State) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	row := s.rows[name]
	if token != row.token {
		return place.ErrStale
	}
	s.rows[name] = storeRow{row.token, &state}
	return nil
}
