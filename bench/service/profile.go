// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"runtime/pprof"
	"sync"
)

// addProfileRoutes lets the benchmark start and stop a node's CPU profile at the edges of the measured time.
func addProfileRoutes(mux *http.ServeMux) {
	var mu sync.Mutex
	var profile bytes.Buffer
	mux.HandleFunc("POST /profile/start", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		pprof.StopCPUProfile() // that of an interrupted run, if the node has outlived it
		profile.Reset()
		if err := pprof.StartCPUProfile(&profile); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	})
	mux.HandleFunc("POST /profile/stop", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		pprof.StopCPUProfile()
		_, _ = profile.WriteTo(w) // the client reports a truncated reply
		profile.Reset()
	})
}

func startProfiles(ctx context.Context, addrs []string) error {
	for _, addr := range addrs {
		if _, err := control(ctx, http.MethodPost, addr, "/profile/start"); err != nil {
			return err
		}
	}
	return nil
}

// saveProfiles stops the profiles and writes them to prefix.node1.pprof and so on. Stopping a profile takes a while,
// so the nodes are stopped concurrently.
func saveProfiles(ctx context.Context, addrs []string, prefix string) error {
	return concurrently(len(addrs), func(i int) error {
		profile, err := control(ctx, http.MethodPost, addrs[i], "/profile/stop")
		if err != nil {
			return err
		}
		return os.WriteFile(fmt.Sprintf("%s.node%d.pprof", prefix, i+1), profile, 0o644)
	})
}
