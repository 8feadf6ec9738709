// SPDX-License-Identifier: Apache-2.0

//go:build linux

// Fanout measures the delivery of messages to WebSockets on three nodes, for Banyan and for centrifuge with Redis. It
// also drills a rolling deploy under those sockets.
//
//	go run -C bench/fanout .
//	go run -C bench/fanout . -deploy
//
// bench/README.md describes the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"syscall"
	"time"
)

type config struct {
	sockets    int
	deliveries int // per second
	rounds     int
	duration   time.Duration
	only       *regexp.Regexp
	profileDir string
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "fanout:", err)
		os.Exit(1)
	}
}

func run(args []string) (err error) {
	if len(args) > 0 && args[0] == banyanSide {
		return runBanyanNode(args[1:])
	}
	if len(args) > 0 && args[0] == centrifugeSide {
		return runCentrifugeNode(args[1:])
	}
	var cfg config
	flags := flag.NewFlagSet("fanout", flag.ExitOnError)
	flags.IntVar(&cfg.sockets, "sockets", 3000, "number of sockets, and the size of the large room")
	flags.IntVar(&cfg.deliveries, "deliveries", 15_000, "deliveries per second")
	flags.IntVar(&cfg.rounds, "rounds", 3, "number of rounds")
	flags.DurationVar(&cfg.duration, "for", 5*time.Second, "measured time per row and side in each round")
	flags.StringVar(&cfg.profileDir, "cpuprofile", "", "write a CPU profile per row and node to `dir`")
	only := flags.String("only", "", "run only the rows whose name matches this `regexp`")
	deploy := flags.Bool("deploy", false, "restart the Banyan nodes in turn, and check every socket for gaps and repeats")
	_ = flags.Parse(args) // exits on error
	cfg.only, err = regexp.Compile(*only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	if flags.NArg() > 0 || cfg.sockets < smallRoom || cfg.sockets%smallRoom != 0 || min(cfg.deliveries, cfg.rounds) < 1 {
		return errors.New("-sockets must be a multiple of 30, -deliveries and -rounds must be positive, and there are no arguments")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *deploy {
		return drillDeploy(ctx, cfg)
	}
	return compare(ctx, cfg)
}
