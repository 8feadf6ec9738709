// SPDX-License-Identifier: Apache-2.0

//go:build linux

// Run is the command of package soak.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"maps"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/test/firewall"
	"github.com/banyan-go/banyan/internal/test/placeupgrade"
	"github.com/banyan-go/banyan/internal/test/soak"
	"github.com/banyan-go/banyan/internal/test/soak/workload"
)

var workloads = map[string]soak.Workload{
	"tickets":  new(workload.Tickets),
	"orders":   new(workload.Orders),
	"billing":  new(workload.Billing),
	"counters": new(workload.Counters),
	"carts":    new(workload.Carts),
	"calls":    new(workload.Calls),
	"ledger":   new(placeupgrade.Ledger),
}

func main() {
	var c soak.Config
	name := flag.String("workload", "tickets", fmt.Sprint("one of ", slices.Sorted(maps.Keys(workloads))))
	faults := flag.String("faults", "", "comma-separated; by default all of the store except grow, reshard and upgrade")
	flag.StringVar(&c.Store, "store", "embedded", "the database: embedded, postgres, pgbouncer or cockroach")
	flag.DurationVar(&c.Duration, "for", 10*time.Minute, "how long to inject faults; each occurs at least once")
	flag.Uint64Var(&c.Seed, "seed", rand.Uint64N(1e9), "seed for the schedule of faults")
	flag.IntVar(&c.Nodes, "nodes", 3, "number of nodes at the start, 3 to 20")
	flag.IntVar(&c.Failovers, "failovers", 3, "number of initial kills that must fail no request, for a seamless workload")
	flag.IntVar(&c.Clients, "clients", 0, "number of concurrent clients; by default that of the workload")
	flag.IntVar(&c.Rate, "rate", 0, "operations per second; by default the pace of the workload")
	flag.BoolVar(&c.Idle, "idle", false, "with -store postgres: first report what idle nodes cost the server")
	flag.Parse()
	if workloads[*name] == nil || flag.NArg() > 0 {
		log.Fatal("invalid workload or arguments: see -help")
	}
	c.Faults = soak.DefaultFaults(c.Store)
	if *faults != "" {
		c.Faults = strings.Split(*faults, ",")
	}
	if err := run(workloads[*name], c); err != nil {
		log.Fatal("FAIL: ", err)
	}
	if !firewall.Isolated() { // otherwise the parent prints it
		log.Print("PASS")
	}
}

func run(w soak.Workload, c soak.Config) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if c.NeedsFirewall() {
		if !firewall.Isolated() {
			if err := soak.DownloadModules(ctx); err != nil {
				return err
			}
			return firewall.RunIsolated(ctx, os.Args[1:])
		}
		if err := firewall.SetUp(); err != nil {
			return err
		}
	}
	return soak.Run(ctx, w, c)
}
