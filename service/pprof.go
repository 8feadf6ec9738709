// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"
)

const maxProfileSeconds = 300

// serveProfile serves the paths of package net/http/pprof. Importing that package would add them to
// http.DefaultServeMux, which a service may use for its public routes.
func serveProfile(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	query := r.URL.Query()
	switch name := strings.TrimPrefix(r.URL.Path, "/debug/pprof/"); name {
	case "":
		fmt.Fprintln(w, "profile?seconds=30\ntrace?seconds=1")
		for _, p := range pprof.Profiles() {
			fmt.Fprintln(w, p.Name())
		}
	case "profile":
		record(w, r, cmp.Or(query.Get("seconds"), "30"), pprof.StartCPUProfile, pprof.StopCPUProfile)
	case "trace":
		record(w, r, cmp.Or(query.Get("seconds"), "1"), trace.Start, trace.Stop)
	default:
		p := pprof.Lookup(name)
		if p == nil {
			http.Error(w, "unknown profile: /debug/pprof/ lists them", http.StatusNotFound)
			return
		}
		if query.Has("seconds") {
			http.Error(w, "delta profiles are not supported: take two, and use pprof -diff_base", http.StatusBadRequest)
			return
		}
		if query.Get("gc") == "1" {
			runtime.GC()
		}
		debug, _ := strconv.Atoi(query.Get("debug")) // 0 is the binary format
		if debug == 0 {
			w.Header().Set("Content-Type", "application/octet-stream")
		}
		_ = p.WriteTo(w, debug) // the client has gone
	}
}

func record(w http.ResponseWriter, r *http.Request, seconds string, start func(io.Writer) error, stop func()) {
	n, err := strconv.Atoi(seconds)
	if err != nil || n < 1 || n > maxProfileSeconds {
		http.Error(w, fmt.Sprintf("invalid seconds: use 1 to %d", maxProfileSeconds), http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	if err := start(w); err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	defer stop()
	select {
	case <-time.After(time.Duration(n) * time.Second):
	case <-r.Context().Done():
	}
}
