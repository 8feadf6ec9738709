// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"net/http/httptest"
	"sync"
	"testing"
)

// TestLedger runs ten increments against a server with one injected fault, and checks that the fault is reported.
func TestLedger(t *testing.T) {
	const increments = 10
	type outcome struct {
		failures              int
		acknowledged, counted int64
	}
	tests := []struct {
		name string
		keys int
		// last handles the last increment: it returns the value to store and the reply.
		last func(old int64) (stored, reply int64, err error)
		want outcome
	}{
		{"correct", 1, func(v int64) (int64, int64, error) { return v + 1, v + 1, nil }, outcome{0, 10, 10}},
		{"lost write", 1, func(v int64) (int64, int64, error) { return v, v + 1, nil }, outcome{1, 10, 9}},
		{"lost first write", 0, func(v int64) (int64, int64, error) { return v, v + 1, nil }, outcome{1, 10, 9}},
		{"applied twice", 1, func(v int64) (int64, int64, error) { return v + 2, v + 1, nil }, outcome{1, 10, 11}},
		{"stale reply", 1, func(v int64) (int64, int64, error) { return v + 1, v, nil }, outcome{1, 10, 10}},
		{"error after commit", 1, func(v int64) (int64, int64, error) {
			return v + 1, 0, errors.New("injected")
		}, outcome{1, 9, 10}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var mu sync.Mutex
			values, handled := map[string]int64{}, 0
			server := httptest.NewServer(counterRoutes(map[operation]counterFunc{
				opIncrement: func(_ context.Context, key string) (reply int64, err error) {
					mu.Lock()
					defer mu.Unlock()
					handled++
					if handled == increments {
						values[key], reply, err = tt.last(values[key])
						return reply, err
					}
					values[key]++
					return values[key], nil
				},
				opRead: func(_ context.Context, key string) (int64, error) {
					mu.Lock()
					defer mu.Unlock()
					return values[key], nil
				},
			}))
			defer server.Close()

			keys := newLedger(workload{name: "test", op: opIncrement, keys: tt.keys})
			load := newLoad([]string{server.Listener.Addr().String()}, 1, new(failures))
			defer load.close()
			load.each(t.Context(), increments, func(c *client, _ int) error {
				return keys.request(c, opIncrement, keys.pick())
			})
			acknowledged, counted := keys.audit(t.Context(), load)
			if got := (outcome{load.failures.count, acknowledged, counted}); got != tt.want {
				t.Errorf("got %+v, want %+v; first failure: %v", got, tt.want, load.failures.first)
			}
		})
	}
}
