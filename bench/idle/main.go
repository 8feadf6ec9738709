// SPDX-License-Identifier: Apache-2.0

//go:build unix

// Idle measures the CPU use and memory of one node that receives no requests: without entities, with many awake
// entities, with many pending reminders of sleeping entities, and with many sleeping workflow runs.
//
//	go run -C bench ./idle                                            # 100,000 awake; 1,000,000 reminders
//	go run -C bench ./idle -awake 2000 -reminders 2000 -window 2s     # a smoke test
//	go run -C bench ./idle -awake 0 -reminders 0 -runs 1000000        # sleeping workflow runs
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
	"syscall"
	"text/tabwriter"
	"time"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "idle:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 1 && args[0] == nodeCommand {
		return runNode()
	}
	var base task
	flags := flag.NewFlagSet("idle", flag.ExitOnError)
	awake := flags.Int("awake", 100_000, "number of awake entities; 0 skips this case")
	reminders := flags.Int("reminders", 1_000_000, "number of pending reminders; 0 skips this case")
	sleeping := flags.Int("sleeping", 0, "number of sleeping entities that share the reminders (default: one each)")
	runs := flags.Int("runs", 0, "number of sleeping workflow runs; 0 skips this case")
	flags.IntVar(&base.Callers, "callers", 256, "number of concurrent callers that create the entities")
	flags.DurationVar(&base.Window, "window", 20*time.Second, "time over which CPU use is measured")
	flags.DurationVar(&base.Settle, "settle", 2*time.Minute, "maximum time to wait for the node to settle")
	_ = flags.Parse(args) // exits on error
	switch {
	case flags.NArg() > 0:
		return fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case *awake < 0 || *reminders < 0 || *sleeping < 0 || *runs < 0:
		return errors.New("-awake, -reminders, -sleeping and -runs must not be negative")
	case base.Callers < 1 || base.Window <= 0 || base.Settle <= 0:
		return errors.New("-callers, -window and -settle must be positive")
	case *sleeping > *reminders:
		return fmt.Errorf("-sleeping %d exceeds -reminders %d", *sleeping, *reminders)
	case *sleeping == 0:
		*sleeping = *reminders
	}

	scenarios := []scenario{{name: "no entities (baseline)"}}
	if *awake > 0 {
		scenarios = append(scenarios, scenario{name: fmt.Sprintf("%d awake entities", *awake), entities: *awake})
	}
	if *reminders > 0 {
		name := fmt.Sprintf("%d reminders, %d sleeping entities", *reminders, *sleeping)
		scenarios = append(scenarios, scenario{name: name, entities: *sleeping, reminders: *reminders})
	}
	if *runs > 0 {
		scenarios = append(scenarios, scenario{name: fmt.Sprintf("%d sleeping runs", *runs), runs: *runs})
	}

	ctx, stop := signal.NotifyContext(context.Background(),
		os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	var reports []report
	defer func() { printTable(scenarios, reports, base.Window) }() // after an error, the cases that finished
	for _, s := range scenarios {
		fmt.Fprintln(os.Stderr, s.name)
		r, err := s.run(ctx, base)
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		reports = append(reports, r)
	}
	return nil
}

// printTable prints one line per report. The first is the baseline.
func printTable(scenarios []scenario, reports []report, window time.Duration) {
	if len(reports) == 0 {
		return
	}
	fmt.Printf("\nCPU use of one node over %v, in percent of a core.\n\n", window)
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "case\tCPU %\tover baseline\tawake\theap MiB\tgoroutines\tGC cycles\tCPU per GC\tsettled")
	for i, r := range reports {
		difference := "-"
		if i > 0 {
			difference = fmt.Sprintf("%+.2f", r.CPUPercent-reports[0].CPUPercent)
		}
		fmt.Fprintf(table, "%s\t%.2f\t%s\t%d\t%.1f\t%d\t%d\t%v\t%t\n", scenarios[i].name, r.CPUPercent, difference,
			r.Awake, float64(r.HeapBytes)/(1<<20), r.Goroutines, r.GCCycles, r.GCTime.Round(time.Millisecond), r.Settled)
	}
	table.Flush()
}
