// SPDX-License-Identifier: Apache-2.0

// Service compares an HTTP service on three Banyan nodes with the same service written in plain Go on PostgreSQL with
// a synchronous quorum of three.
//
//	go run -C bench ./service                       # all rows, about 8 minutes
//	go run -C bench ./service -only hot -rounds 1   # one row
//	go run -C bench ./service -sides banyan -cpuprofile /tmp/profiles
//	go run -C bench ./service -before /tmp/old-service          # and another build of this program
//	go run -C bench ./service -alternate -rounds 15 -for 500ms   # steadier on a shared machine
//	go run -C bench ./service -sides banyan -quota 40            # with 40 % of a core for each node
//	go run -C bench ./service -on-postgres 3        # three nodes on postgres.Backend, against plain Go
//	go run -C bench ./service -nodes 3,12,20 -copies 3           # Banyan alone, by the number of nodes
//	go run -C bench ./service -nodes 3 -stored 500000,5000000    # and by the number of stored entities
//	go run -C bench ./service -scaling -svg /tmp/scaling.svg     # both sides, with a CPU quota for each node
//	go run -C bench ./service -mixed    # Banyan alone at 90 % CPU, with handlers that compute and wait for I/O
//
// It starts and stops all servers itself. Progress goes to standard error and the table to standard output. The exit
// status is 1 if a request fails, a reply is wrong or a final count is wrong. bench/README.md describes the method.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"time"
)

// The benchmark runs its own executable as the servers, with one of these as the first argument.
const (
	banyanNodeCommand  = "banyan-node"
	scalingNodeCommand = "scaling-node"
	postgresAppCommand = "postgres-app"
)

// config is the parsed command line.
type config struct {
	rounds     int
	duration   time.Duration // measured time per row, side and round
	leadIn     time.Duration // of a light load on Banyan nodes, before the first row
	alternate  bool
	workloads  []workload
	sides      []side
	scales     []scale       // run instead of the rows
	scaling    scalingConfig // likewise, if it is enabled
	mixed      mixedConfig   // likewise
	copies     int
	quota      float64 // the CPU of each Banyan node in the rows, in cores; 0 is no limit
	profileDir string  // empty if profiling is off
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "service:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) > 0 {
		switch args[0] {
		case banyanNodeCommand:
			runBanyanNode(args[1:], false)
		case scalingNodeCommand:
			runBanyanNode(args[1:], true)
		case postgresAppCommand:
			return runPostgresApp(args[1:])
		}
	}
	// SIGPIPE is caught so that "service | head" also removes the temporary directories.
	ctx, stop := signal.NotifyContext(context.Background(),
		os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	cfg, err := parseFlags(args)
	if err != nil {
		return err
	}
	if cfg.profileDir != "" {
		if err := os.MkdirAll(cfg.profileDir, 0o755); err != nil {
			return fmt.Errorf("-cpuprofile: %w", err)
		}
		fmt.Fprintln(os.Stderr, "writing CPU profiles to", cfg.profileDir)
	}
	if cfg.scaling.enabled {
		return runScaling(ctx, cfg)
	}
	if cfg.mixed.enabled {
		return runMixed(ctx, cfg)
	}
	if cfg.scales != nil {
		return runScales(ctx, cfg)
	}
	runRows := runRounds
	if cfg.alternate {
		runRows = runAlternating
	}
	results, err := runRows(ctx, cfg)
	if ctx.Err() != nil {
		err = errors.New("interrupted")
	}
	printTable(os.Stdout, cfg, results)
	return errors.Join(err, results.err(cfg))
}

func parseFlags(args []string) (cfg config, err error) {
	flags := flag.NewFlagSet("service", flag.ExitOnError)
	flags.IntVar(&cfg.rounds, "rounds", 3, "number of rounds")
	flags.DurationVar(&cfg.duration, "for", 4*time.Second, "measured time per row and side in each round; 3s with -scaling, 10s with -mixed")
	flags.DurationVar(&cfg.leadIn, "lead-in", 26*time.Second, "time at 300 writes a second before the rows, in which "+
		"Banyan nodes may gather")
	flags.BoolVar(&cfg.alternate, "alternate", false, "keep all sides running, and alternate them within each row")
	only := flags.String("only", "", "run only the rows whose name matches this `regexp`")
	sides := flags.String("sides", "both", "sides to run: banyan, postgres or both")
	flags.StringVar(&cfg.profileDir, "cpuprofile", "", "write a CPU profile per row, round and Banyan node to `dir`")
	nodes := flags.String("nodes", "", "compare clusters of these `sizes`, with commas, instead of running the rows; "+
		"with -scaling, the default is "+defaultScalingSizes)
	stored := flags.String("stored", "0", "with -nodes: write to so many stored `entities`, with commas; 0 is 1,000 awake ones")
	flags.IntVar(&cfg.copies, "copies", 5, "with -nodes: the service's -copies; 3 with -scaling")
	onPostgres := flags.Int("on-postgres", 0, "run the Banyan side as so many `nodes` that store everything in PostgreSQL")
	before := flags.String("before", "", "also run the nodes of another build of this `program`, as the side \"before\"")
	cfg.scaling.addFlags(flags)
	cfg.mixed.addFlags(flags)
	_ = flags.Parse(args) // exits on error
	given := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if err := checkModeFlags(given, cfg.scaling.enabled); err != nil {
		return cfg, err
	}
	if err := cfg.mixed.check(given); err != nil {
		return cfg, err
	}
	if *nodes != "" && !cfg.scaling.enabled {
		*sides = "banyan"
		cfg.scales, err = parseScales(*nodes, *stored)
		if err != nil {
			return cfg, err
		}
	}
	switch {
	case flags.NArg() > 0:
		return cfg, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case cfg.rounds < 1 || cfg.duration <= 0:
		return cfg, errors.New("-rounds and -for must be positive")
	case *sides != "banyan" && *sides != "postgres" && *sides != "both":
		return cfg, fmt.Errorf("invalid -sides %q: want banyan, postgres or both", *sides)
	case !(cfg.scaling.quotaPercent >= minQuotaPercent && cfg.scaling.quotaPercent <= 100): // also rejects NaN
		return cfg, fmt.Errorf("invalid -quota %v: want %d to 100", cfg.scaling.quotaPercent, minQuotaPercent)
	case given["quota"] && !cfg.scaling.enabled && (*sides != "banyan" || *onPostgres > 0 || *nodes != ""):
		return cfg, errors.New("-quota needs -scaling, or -sides banyan without -on-postgres and -nodes")
	case *before != "" && (cfg.scaling.enabled || cfg.mixed.enabled || *nodes != "" || *onPostgres > 0):
		return cfg, errors.New("-before cannot be combined with -scaling, -mixed, -nodes or -on-postgres")
	case cfg.alternate && (cfg.scaling.enabled || cfg.mixed.enabled || *nodes != "" || cfg.profileDir != ""):
		return cfg, errors.New("-alternate cannot be combined with -scaling, -mixed, -nodes or -cpuprofile")
	case *onPostgres < 0 || *onPostgres > 0 && *nodes != "":
		return cfg, errors.New("-on-postgres takes a positive number, and cannot be combined with -nodes")
	case *sides == "postgres" && cfg.profileDir != "":
		return cfg, errors.New("-cpuprofile profiles Banyan nodes: use -sides banyan or both")
	}

	pattern, err := regexp.Compile(*only)
	if err != nil {
		return cfg, fmt.Errorf("invalid -only: %w", err)
	}
	if cfg.profileDir != "" {
		cfg.profileDir, err = filepath.Abs(cfg.profileDir)
		if err != nil {
			return cfg, err
		}
	}
	if cfg.mixed.enabled {
		if !given["for"] {
			cfg.duration = defaultMixedDuration
		}
		return cfg, nil
	}
	if cfg.scaling.enabled {
		if !given["for"] {
			cfg.duration = defaultScalingDuration
		}
		if !given["copies"] {
			cfg.copies = replicas
		}
		err = cfg.scaling.plan(cmp.Or(*nodes, defaultScalingSizes), *sides, pattern, cfg.copies)
		return cfg, err
	}
	var names []string
	for _, w := range workloads {
		if w.snapshot && *onPostgres == 0 || w.op == opWorkflow && cfg.alternate { // these need a deployment of their own
			continue
		}
		names = append(names, w.name)
		if pattern.MatchString(w.name) {
			cfg.workloads = append(cfg.workloads, w)
		}
	}
	if len(cfg.workloads) == 0 {
		return cfg, fmt.Errorf("-only %q matches none of the rows %v", *only, names)
	}

	if *sides != "postgres" {
		s := side{name: "banyan", start: startBanyan, profiled: true}
		if *onPostgres > 0 {
			pg, err := findPostgres()
			if err != nil {
				return cfg, err
			}
			s.start = func(ctx context.Context, d *deployment) error { return pg.startBackend(ctx, d, *onPostgres) }
		}
		cfg.sides = append(cfg.sides, s)
	}
	if *before != "" {
		program, err := filepath.Abs(*before)
		if err != nil {
			return cfg, err
		}
		cfg.sides = append(cfg.sides, side{name: "before", program: program, start: startBanyan})
	}
	if given["quota"] {
		cfg.quota = cfg.scaling.quotaPercent / 100
	}
	if *sides != "banyan" {
		pg, err := findPostgres()
		if err != nil {
			return cfg, err
		}
		cfg.sides = append(cfg.sides, side{name: "postgres", version: pg.version, start: pg.start})
	}
	return cfg, nil
}
