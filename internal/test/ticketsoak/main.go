// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/test/firewall"
	"github.com/banyan-go/banyan/internal/test/harness"
)

type config struct {
	duration  time.Duration
	hold      time.Duration
	faults    []string
	failovers int
	clients   int
	seed      uint64
	store     string // a key of storeFaults; "" is "embedded"
	nodes     int    // at the start, if more than nodeCount
	idle      bool
}

func (c config) onServer() bool { return storeFaults[c.store] != nil }

func (c config) needsFirewall() bool {
	return slices.Contains(c.faults, "partition") || slices.Contains(c.faults, "loss")
}

var allFaults = []string{"kill", "killall", "pause", "partition", "drain"}

// changes can be given to -faults as well.
var changes = []string{"grow", "reshard"}

func main() {
	var c config
	flag.DurationVar(&c.duration, "for", 10*time.Minute, "duration of the phase with random faults")
	flag.DurationVar(&c.hold, "hold", 250*time.Millisecond, "time until an unpaid hold expires; short, to cause refunds")
	flag.IntVar(&c.failovers, "failovers", 3, "number of kills in the phase without retries")
	flag.IntVar(&c.clients, "clients", 16, "number of concurrent clients")
	flag.Uint64Var(&c.seed, "seed", 0, "seed for the schedule of faults; 0 picks one")
	flag.StringVar(&c.store, "store", "embedded", "the database: embedded, postgres, pgbouncer or cockroach")
	flag.IntVar(&c.nodes, "nodes", nodeCount, "number of nodes at the start, 3 to 20")
	flag.BoolVar(&c.idle, "idle", false, "with -store postgres: first report what idle nodes cost the server")
	faults := flag.String("faults", "", "comma-separated faults to inject; by default all of the store except grow and reshard")
	flag.Parse()
	added, ok := storeFaults[c.store]
	if !ok || c.nodes < nodeCount || c.nodes > maxNodes || c.idle && c.store != "postgres" {
		log.Fatal("invalid -store, -nodes or -idle: see -help")
	}
	known := slices.Concat(allFaults, added)
	c.seed, c.faults = cmp.Or(c.seed, rand.Uint64N(1e9)+1), strings.Split(cmp.Or(*faults, strings.Join(known, ",")), ",")
	for _, f := range c.faults {
		if !slices.Contains(known, f) && !slices.Contains(changes, f) {
			log.Fatalf("invalid fault %q: use %s", f, strings.Join(known, ", "))
		}
	}
	if c.clients < 1 || flag.NArg() > 0 {
		log.Fatal("invalid arguments: use at least one client, and only flags")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if c.needsFirewall() && !firewall.Isolated() {
		err = firewall.RunIsolated(ctx, os.Args[1:])
	} else {
		err = run(ctx, c)
	}
	stop()
	if err != nil {
		log.Fatal("FAIL: ", err)
	}
}

func run(ctx context.Context, c config) (err error) {
	g, err := harness.NewGroup("ticketsoak")
	if err != nil {
		return err
	}
	defer func() {
		g.Keep = err != nil
		if g.Keep {
			err = fmt.Errorf("%w\nseed %d; logs and data are in %s", err, c.seed, g.Dir)
		}
		err = errors.Join(err, g.Close())
	}()
	program := filepath.Join(g.Dir, "tickets")
	build := harness.Cmd("go", "build", "-o", program, "github.com/banyan-go/banyan/examples/15-tickets")
	if c.onServer() {
		build = harness.Cmd("go", "build", "-C", "contrib/postgres", "-o", program, "./tickets")
	}
	_, err = build.Run(ctx)
	if err == nil && slices.Contains(c.faults, "reshard") {
		_, err = harness.Cmd("go", "build", "-o", g.Dir, "github.com/banyan-go/banyan/cmd/banyan").Run(ctx)
	}
	if err != nil {
		return err
	}
	n, err := newNodes(g, program, c)
	if err != nil {
		return err
	}
	defer func() {
		g.KillAll()
		if n.store != nil {
			_ = n.store.site.Close()
		}
	}()
	if c.onServer() {
		n.store, err = newStore(c.store)
		if err != nil {
			return err
		}
	}
	if err := n.restore(ctx); err != nil {
		return err
	}
	log.Printf("started seed=%d dir=%s", c.seed, g.Dir)
	s := newShoppers([nodeCount]string{n.Nodes[0].Addr, n.Nodes[1].Addr, n.Nodes[2].Addr})
	if err := s.fund(ctx); err != nil {
		return err
	}
	if c.idle {
		if err := n.store.reportIdle(ctx, len(n.Nodes)); err != nil {
			return err
		}
	}
	failed := failovers(ctx, c, n, s) // the audit is still of interest after a client error
	if err := faults(ctx, c, n, s); err != nil {
		return errors.Join(failed, err)
	}
	if slices.Contains(c.faults, "reshard") {
		var report string
		failed = errors.Join(failed, eventually(ctx, time.Second, func() (err error) {
			report, err = n.awaitShards(ctx, time.Minute)
			return err
		}))
		log.Printf("nodes=%d %s", len(n.Nodes), report)
	}
	if err := errors.Join(failed, audit(ctx, n, s)); err != nil {
		return err
	}
	log.Print("PASS")
	return nil
}

// failovers kills each node in turn, and fails if a client of another node has to retry.
func failovers(ctx context.Context, c config, n *nodes, s *shoppers) error {
	var errs []error
	for round := range c.failovers {
		victim := round % nodeCount
		l := s.start(ctx, c.clients, victim)
		sleep(ctx, 2*time.Second)
		n.Nodes[victim].Kill()
		sleep(ctx, 3*time.Second)
		if err := l.stop(); err != nil {
			errs = append(errs, fmt.Errorf("failover from node %s: %w", name(victim), err))
		}
		log.Printf("failover killed=%s %v", name(victim), l)
		if err := n.restore(ctx); err != nil {
			return errors.Join(append(errs, err)...)
		}
	}
	return errors.Join(errs...)
}

// faults injects faults in shuffled rounds, so that a short run has each kind.
func faults(ctx context.Context, c config, n *nodes, s *shoppers) (err error) {
	random := rand.New(rand.NewPCG(c.seed, 0))
	l := s.start(ctx, c.clients, anyNode)
	counts := map[string]int{}
	defer func() {
		err = errors.Join(err, l.stop())
		log.Printf("faults done %v %v", counts, l)
	}()
	var round []string
	for end := time.Now().Add(c.duration); time.Now().Before(end); round = round[1:] {
		if len(round) == 0 {
			round = slices.Clone(c.faults)
			random.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		}
		// From 125 ms to 16 s: both shorter and longer than failure detection and leases take.
		length := min(125*time.Millisecond<<random.IntN(8), c.duration/4)
		fault, victim := round[0], random.IntN(len(n.Nodes))
		sleep(ctx, time.Duration(500+random.IntN(2500))*time.Millisecond)
		log.Printf("%s node=%s for=%v %v", fault, name(victim), length, l)
		counts[fault]++
		if err := n.inject(fault, victim); err != nil {
			return err
		}
		sleep(ctx, length)
		if err := n.restore(ctx); err != nil {
			return err
		}
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// eventually polls f until it returns nil, and returns its last error after two minutes.
func eventually(ctx context.Context, interval time.Duration, f func() error) error {
	for end := time.Now().Add(2 * time.Minute); ctx.Err() == nil; sleep(ctx, interval) {
		if err := f(); err == nil || time.Now().After(end) {
			return err
		}
	}
	return ctx.Err()
}
