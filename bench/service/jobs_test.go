// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// TestWaitForJobs checks that the jobs of two servers are added up, and that lost and repeated jobs are reported.
func TestWaitForJobs(t *testing.T) {
	var acknowledged jobTally
	acknowledged.addRequest("key", 7, 3)
	tests := []struct {
		name string
		ran  []int // indexes
		ok   bool
	}{
		{"all", []int{2, 0, 1}, true},
		{"lost", []int{0, 1}, false},
		{"repeated", []int{0, 1, 2, 2}, false},
		{"one lost and one repeated", []int{0, 1, 1}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var ran [2]jobTally
			var addrs []string
			for i := range ran {
				mux := http.NewServeMux()
				addJobRoutes(mux, &ran[i], nil, nil)
				server := httptest.NewServer(mux)
				defer server.Close()
				addrs = append(addrs, server.Listener.Addr().String())
			}
			for i, index := range tt.ran {
				ran[i%len(ran)].add(noopJob{Key: "key", Value: 7, Index: index})
			}
			if err := waitForJobs(t.Context(), addrs, acknowledged.load(), time.Millisecond); (err == nil) != tt.ok {
				t.Errorf("got error %v, want success: %v", err, tt.ok)
			}
		})
	}
}
