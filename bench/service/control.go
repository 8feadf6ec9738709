// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// control sends a request that is not part of the load, and returns the body of a successful reply.
func control(ctx context.Context, method, addr, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return harness.Request(ctx, http.DefaultClient, method, "http://"+addr+path)
}

// askAll gets a path from all servers at once, and returns their JSON replies in the order of addrs.
func askAll[Reply any](ctx context.Context, addrs []string, path string) ([]Reply, error) {
	replies := make([]Reply, len(addrs))
	err := concurrently(len(addrs), func(i int) error {
		body, err := control(ctx, http.MethodGet, addrs[i], path)
		if err != nil {
			return err
		}
		return json.Unmarshal(body, &replies[i])
	})
	return replies, err
}

// concurrently calls f for 0 to n-1, each in its own goroutine, and waits for all.
func concurrently(n int, f func(i int) error) error {
	errs := make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { errs[i] = f(i) })
	}
	calls.Wait()
	return errors.Join(errs...)
}
