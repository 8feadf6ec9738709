// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/pprof"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

const (
	banyanSide     = "banyan"
	centrifugeSide = "centrifuge"

	pubsubMode = "pubsub"
	logMode    = "log"

	nodes        = 3
	writeTimeout = 10 * time.Second
)

// servers are the processes of one side.
type servers struct {
	*harness.Group
	side    string
	addrs   []string
	cluster *harness.Cluster // nil for centrifuge
}

// withServers runs f while a side is up.
func withServers(ctx context.Context, side string, f func(*servers) error) (err error) {
	group, err := harness.NewGroup("fanout")
	if err != nil {
		return err
	}
	s := &servers{Group: group, side: side}
	if side == banyanSide {
		err = s.startBanyan(ctx)
	} else {
		err = s.startCentrifuge(ctx)
	}
	if err == nil {
		err = f(s)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w%s", side, err, s.Logs(10))
	}
	return errors.Join(err, s.Close())
}

func (s *servers) startBanyan(ctx context.Context) (err error) {
	s.cluster, err = s.NewCluster(harness.Self(banyanSide), nodes, "a cookie for the benchmark of fan-out")
	if err != nil {
		return err
	}
	for _, n := range s.cluster.Nodes {
		s.addrs = append(s.addrs, n.Addr)
	}
	if err := s.cluster.Up(ctx); err != nil {
		return err
	}
	return pause(ctx, 6*time.Second) // shards and leaders find their places
}

func (s *servers) startCentrifuge(ctx context.Context) error {
	redis := s.Port()
	command := harness.Cmd("redis-server", "--bind", "127.0.0.1", "--port", strconv.Itoa(redis), "--dir", s.Dir, "--save", "")
	if _, err := s.Start(command); err != nil {
		return fmt.Errorf("%w: install redis-server", err)
	}
	if err := s.Await(ctx, "Redis", harness.Listens(redis)); err != nil {
		return err
	}
	for range nodes {
		port := s.Port()
		addr := fmt.Sprint("127.0.0.1:", port)
		s.addrs = append(s.addrs, addr)
		if _, err := s.Start(harness.Self(centrifugeSide, addr, fmt.Sprint("127.0.0.1:", redis))); err != nil {
			return err
		}
		if err := s.Await(ctx, "centrifuge", harness.Listens(port)); err != nil {
			return err
		}
	}
	return nil
}

// addProbes adds the routes with which the benchmark measures a node.
func addProbes(mux *http.ServeMux) {
	mux.HandleFunc("GET /profile", pprof.Profile)
	mux.HandleFunc("GET /memory", func(w http.ResponseWriter, _ *http.Request) {
		runtime.GC()
		runtime.GC() // the first one leaves pools and stacks that shrink
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		fmt.Fprint(w, m.HeapAlloc+m.StackInuse)
	})
}

// memory returns the live heap and the stacks of all nodes.
func (s *servers) memory(ctx context.Context) (bytes int, _ error) {
	for _, addr := range s.addrs {
		body, err := harness.Request(ctx, http.DefaultClient, "GET", "http://"+addr+"/memory")
		if err != nil {
			return 0, err
		}
		n, err := strconv.Atoi(string(body))
		if err != nil {
			return 0, err
		}
		bytes += n
	}
	return bytes, nil
}

// cpuTime returns the user and system time of all processes, including Redis.
func (s *servers) cpuTime() (total time.Duration) {
	const tick, userTime, systemTime = 10 * time.Millisecond, 11, 12 // fields after the name in /proc/PID/stat
	for _, p := range s.Running() {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID())) // a process that has exited fails the run anyway
		_, rest, _ := strings.Cut(string(stat), ") ")
		for i, field := range strings.Fields(rest) {
			if ticks, _ := strconv.Atoi(field); i == userTime || i == systemTime {
				total += time.Duration(ticks) * tick
			}
		}
	}
	return total
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
