// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

var fleetSize = flag.Int("chargers", 10_000, "the number of connections in TestFleet")

// redialTime separates the connections of a device. The kernel reports their ages only to about 10 ms.
const redialTime = 50 * time.Millisecond

// fleet is three real nodes and their devices.
type fleet struct {
	t       *testing.T
	cluster *harness.Cluster
	command harness.Command
	tcp     []string
	devices []*fleetDevice
	client  *http.Client
	work    sync.WaitGroup
	roamed  atomic.Int64
}

// fleetDevice numbers its connections. It keeps reading from those that it has replaced.
type fleetDevice struct {
	id   string
	roam chan struct{} // asks for a new connection

	mu      sync.Mutex
	open    int // connections that have not been closed
	ready   int // the newest connection that the service has greeted
	closed  int // the newest that was closed
	issued  int // the number of the latest command
	fence   int // ready, when that command was issued
	applied int
}

// TestFleet issues commands and moves devices between nodes, during a kill and a rolling restart.
func TestFleet(t *testing.T) {
	needs.Nightly(t)
	f := startFleet(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer f.work.Wait()
	defer cancel()
	before := f.memory()
	f.connectAll(ctx)
	pause(ctx, 5*time.Second)
	t.Logf("resident memory for each charger: %d KiB", (f.memory()-before) / *fleetSize)

	load, stopLoad := context.WithCancel(ctx)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel() // after a failure, the clients may never get a response
	for range 8 {
		clients.Go(func() {
			for pause(load, 40*time.Millisecond) {
				f.issue(ctx, f.devices[rand.N(len(f.devices))])
			}
		})
	}
	f.work.Go(func() {
		for pause(load, 20*time.Millisecond) {
			select {
			case f.devices[rand.N(len(f.devices))].roam <- struct{}{}:
			default:
			}
		}
	})
	pause(ctx, 5*time.Second)
	f.restart(0, syscall.SIGKILL)
	for i := range f.cluster.Nodes {
		f.restart(i, syscall.SIGTERM)
	}
	stopLoad()
	clients.Wait()
	commands := 0
	f.await("the last commands", time.Now(), func(d *fleetDevice) bool { return d.applied == d.issued })
	f.await("replaced connections to close", time.Now(), func(d *fleetDevice) bool { return d.open == 1 })
	for _, d := range f.devices {
		commands += d.issued
	}
	t.Logf("%d commands were applied, and %d open connections were replaced", commands, f.roamed.Load())
}

func startFleet(t *testing.T) *fleet {
	group := harness.New(t)
	f := &fleet{t: t, command: harness.Cmd(harness.Build(t, "."))}
	f.client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	var err error
	f.cluster, err = group.NewCluster(f.command, 3, "cookie-of-the-fleet-test")
	harness.Check(t, err)
	for i, n := range f.cluster.Nodes {
		f.tcp = append(f.tcp, fmt.Sprint("127.0.0.1:", group.Port()))
		harness.Check(t, n.Start(f.command.WithEnv("BANYAN_TCP="+f.tcp[i])))
	}
	harness.Check(t, f.cluster.Ready(t.Context()))
	pause(t.Context(), 5*time.Second)
	return f
}

// connectAll starts the devices, which connect within a second.
func (f *fleet) connectAll(ctx context.Context) {
	for i := range *fleetSize {
		d := &fleetDevice{id: fmt.Sprint("c", i), roam: make(chan struct{}, 1)}
		f.devices = append(f.devices, d)
		f.work.Go(func() { f.stayConnected(ctx, d) })
	}
	f.t.Logf("all connected after %v", f.await("connections", time.Now(), (*fleetDevice).connected))
}

func (f *fleet) restart(i int, signal syscall.Signal) {
	n, began := f.cluster.Nodes[i], time.Now()
	if err := n.Stop(signal, time.Minute); signal != syscall.SIGKILL {
		harness.Check(f.t, err)
	}
	pause(f.t.Context(), 200*time.Millisecond) // the devices notice
	f.t.Logf("node %d %v: all reachable after %v", i, signal, f.await("connections", began, (*fleetDevice).connected))
	harness.Check(f.t, n.Start(f.command.WithEnv("BANYAN_TCP="+f.tcp[i])))
	harness.Check(f.t, f.cluster.Ready(f.t.Context()))
	pause(f.t.Context(), 5*time.Second)
}

func (d *fleetDevice) connected() bool { return d.ready > d.closed }

// await returns the time since began at which each device has met a condition.
func (f *fleet) await(what string, began time.Time, met func(*fleetDevice) bool) time.Duration {
	for i := 0; i < len(f.devices); {
		d := f.devices[i]
		d.mu.Lock()
		done := met(d)
		d.mu.Unlock()
		switch {
		case done:
			i++
		case time.Since(began) > 2*time.Minute:
			f.t.Fatalf("%s still waits for %s", d.id, what)
		default:
			pause(f.t.Context(), 20*time.Millisecond)
		}
	}
	return time.Since(began).Round(100 * time.Millisecond)
}

// issue stores the next command of a device, unless the last one is still under way.
func (f *fleet) issue(ctx context.Context, d *fleetDevice) {
	d.mu.Lock()
	if d.applied < d.issued {
		d.mu.Unlock()
		return
	}
	d.issued++
	d.fence = d.ready
	number := d.issued
	d.mu.Unlock()
	path := "/chargers/" + d.id + []string{"/stop", "/start"}[number%2]
	for refusals := 0; ; {
		r, _ := http.NewRequestWithContext(ctx, "POST", f.cluster.Nodes[rand.N(len(f.tcp))].URL(path), nil)
		r.Header.Set("Idempotency-Key", fmt.Sprint(d.id, "-", number, "-", refusals))
		if response, err := f.client.Do(r); err == nil {
			response.Body.Close()
			switch response.StatusCode {
			case http.StatusOK:
				return
			case http.StatusConflict: // the service has not heard of the stop yet
				refusals++
			}
		}
		if !pause(ctx, 50*time.Millisecond) {
			return
		}
	}
}

func (f *fleet) stayConnected(ctx context.Context, d *fleetDevice) {
	pause(ctx, rand.N(time.Second))
	for number := 1; ctx.Err() == nil; number++ {
		first := rand.N(len(f.tcp))
		conn, err := net.Dial("tcp", f.tcp[first])
		if err != nil { // as a load balancer would
			conn, err = net.Dial("tcp", f.tcp[(first+1)%len(f.tcp)])
		}
		if err != nil {
			pause(ctx, time.Second)
			continue
		}
		closed := make(chan struct{})
		f.work.Go(func() {
			defer close(closed)
			f.converse(ctx, d, conn, number)
		})
		pause(ctx, redialTime)
		select {
		case <-closed:
			pause(ctx, rand.N(time.Second))
		case <-d.roam:
			f.roamed.Add(1)
		}
	}
}

func (f *fleet) converse(ctx context.Context, d *fleetDevice, conn net.Conn, number int) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	d.mu.Lock()
	d.open++
	fmt.Fprintln(conn, d.id, d.applied)
	d.mu.Unlock()
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		var op string
		var command int
		fmt.Sscan(lines.Text(), &op, &command)
		d.mu.Lock()
		switch {
		case op == "ready":
			d.ready = max(d.ready, number)
		case command == d.issued && number < d.fence:
			f.t.Errorf("%s: command %d arrived on connection %d, which %d had replaced", d.id, command, number, d.fence)
		default:
			d.applied = max(d.applied, command)
			fmt.Fprintln(conn, d.id, d.applied)
		}
		d.mu.Unlock()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open--
	d.closed = max(d.closed, number)
}

// memory returns the resident KiB of all nodes, or 0 without /proc.
func (f *fleet) memory() (total int) {
	for _, n := range f.cluster.Nodes {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
		if m := regexp.MustCompile(`VmRSS:\s+(\d+)`).FindSubmatch(status); m != nil {
			size, _ := strconv.Atoi(string(m[1]))
			total += size
		}
	}
	return total
}

// pause reports false if ctx is done first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
