// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// againstRounds is how many rounds -against makes if nothing else is asked.
const againstRounds = 15

// sideNames are the two that are compared.
var sideNames = [2]string{"old", "new"}

// aside are rows that run only if -only is given: a run of them takes seconds.
var aside = regexp.MustCompile(`^(cpu-|io-|ets-|db-(three|two-keys|ram|dirty)$|skynet$|remote-bulk$)`)

// comparison runs the same rows with the library of a commit and with that of the working tree, in turns.
// It prints the results in the Go benchmark format, for benchstat.
type comparison struct {
	commit string
	rounds int
	quick  bool
	quiet  time.Duration
	header string

	source *source
	sides  [2]*world // old, new
	rows   []*pair
}

// pair is a row that runs on both sides.
type pair struct {
	t       *test         // with the amount of work that fits
	skipped bool          // a run failed, or the commit lacks the row
	failed  bool          // the tree's own run failed
	tries   int           // runs of each side in a round
	took    time.Duration // of one round
}

// Exit codes of -against.
const (
	exitCompared = iota
	exitFailed   // a run of the tree failed
	exitNoComparison
)

// run compares the rows whose name matches; all but those set aside if only is "".
func (c *comparison) run(only string, match *regexp.Regexp) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends it at once
	complain := func(err error) int {
		if ctx.Err() != nil {
			err = errors.New("interrupted before there was anything to compare")
		}
		fmt.Fprintln(os.Stderr, "bench:", err)
		return exitNoComparison
	}
	for _, t := range suite() {
		if match.MatchString(t.name) && t.has(ours) && (only != "" || !aside.MatchString(t.name)) {
			c.rows = append(c.rows, &pair{t: t})
		}
	}
	if len(c.rows) == 0 {
		return complain(fmt.Errorf("no row of Banyan's matches -only %q: -list shows the names", only))
	}
	var err error
	c.source, err = findSource(ctx, c.commit)
	if err != nil {
		return complain(err)
	}
	dir, err := os.MkdirTemp("", "banyan-against")
	if err != nil {
		return complain(err)
	}
	defer os.RemoveAll(dir)
	if err := c.prepare(ctx, dir); err != nil {
		return complain(err)
	}
	for _, r := range c.rows {
		c.fit(ctx, r)
		if ctx.Err() != nil {
			return complain(ctx.Err())
		}
	}
	done := c.measure(ctx)
	if slices.ContainsFunc(c.rows, func(r *pair) bool { return r.failed }) {
		return exitFailed
	}
	if done == 0 {
		return complain(errors.New("no round was finished"))
	}
	fmt.Fprintln(os.Stderr, "to compare, pass the output to: benchstat -col library FILE")
	return exitCompared
}

// prepare builds both programs.
func (c *comparison) prepare(ctx context.Context, dir string) error {
	lib := filepath.Join(dir, "source")
	if err := c.source.extract(ctx, lib); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "%sload: %s\n", c.header, load())
	fmt.Printf("old: %s %s\nnew: %s\n", c.source.commit, c.source.title, c.source.head)
	tmp := filepath.Join(dir, "tmp") // what a killed run leaves goes with the rest
	if err := os.Mkdir(tmp, 0o700); err != nil {
		return err
	}
	cookie := newCookie()
	for side, name := range sideNames {
		fmt.Fprintf(os.Stderr, "building with the %s library ...\n", name)
		w := &world{self: filepath.Join(dir, name), home: tmp, cookie: cookie, env: []string{"TMPDIR=" + tmp}}
		if err := c.source.build(ctx, [...]string{lib, c.source.tree}[side], w.self); err != nil {
			return fmt.Errorf("building the %s benchmarks: %w", name, err)
		}
		c.sides[side] = w
	}
	return nil
}

// fit tries a row on both sides, and chooses its amount of work.
func (c *comparison) fit(ctx context.Context, r *pair) {
	t := *r.t
	r.t = &t
	full := t.n
	t.n = t.size(true)
	if t.seconds {
		t.n = min(t.n, 3)
	}
	var took time.Duration
	for _, w := range c.sides {
		start := time.Now()
		_, _, err := w.run(ctx, r.t, ours)
		took = max(took, time.Since(start))
		if err != nil {
			if ctx.Err() == nil {
				c.lose(r, w, err)
			}
			return
		}
	}
	r.tries = tries
	if took > slowRun {
		r.tries = 1
	}
	target := fullRun
	if c.quick {
		target = quickRun
	}
	if n := scaled(t.n, full, float64(target)/float64(took)); !t.fixed && !t.seconds {
		took = time.Duration(float64(took) * float64(n) / float64(t.n))
		t.n = n
	}
	r.took = 2 * time.Duration(r.tries) * took
}

// lose notes why a row is not compared. It is a failure if the tree's own library fails.
func (c *comparison) lose(r *pair, w *world, err error) {
	side := slices.Index(c.sides[:], w)
	fmt.Fprintf(os.Stderr, "bench: skipping %s, which fails with the %s library: %v\n", r.t.name, sideNames[side], err)
	r.skipped = true
	r.failed = side == 1
}

// measure makes the rounds, and gives how many were finished. Each round runs every row, so that what else the machine
// does for a while hits one round of each and not all rounds of one. Old and new begin by turns.
func (c *comparison) measure(ctx context.Context) int {
	var each time.Duration
	for _, r := range c.rows {
		if !r.skipped {
			each += r.took
		}
	}
	if each == 0 {
		return 0
	}
	start := time.Now()
	for round := range c.rounds {
		left := each * time.Duration(c.rounds-round)
		if round > 0 {
			left = time.Since(start) / time.Duration(round) * time.Duration(c.rounds-round)
		}
		fmt.Fprintf(os.Stderr, "round %d of %d, about %s left\n", round+1, c.rounds, left.Round(time.Second))
		for i, r := range c.rows {
			if r.skipped {
				continue
			}
			c.both(ctx, r, (round+i)%2 == 0)
			if ctx.Err() != nil {
				fmt.Fprintf(os.Stderr, "interrupted in round %d\n", round+1)
				return round
			}
		}
	}
	return c.rounds
}

// both makes one round of a row: the best of some runs with each library, in turns.
func (c *comparison) both(ctx context.Context, r *pair, oldFirst bool) {
	var round [2]map[string]float64
	for _, side := range turns(oldFirst, r.tries) {
		awaitQuiet(c.quiet)
		figures, _, err := c.sides[side].run(ctx, r.t, ours)
		if err != nil {
			if ctx.Err() == nil {
				c.lose(r, c.sides[side], err)
			}
			return
		}
		ops := figures["ops"]
		figures[perOpCPU] = (figures["cpu"] + figures["peer_cpu"]) / ops * 1e9
		figures[perOpAllocs] = (figures["allocs"] + figures["peer_allocs"]) / ops
		round[side] = best(r.t, round[side], figures)
	}
	for side, figures := range round {
		fmt.Printf("library: %s\n%s", sideNames[side], benchmarkLines(r.t, figures))
	}
}

// uncompared are results that depend on a single moment or on the garbage collector.
var uncompared = []string{"max", "timer_max", "ping_max", "peak", "peer_peak", "timeouts"}

// benchmarkLines formats the results of one round in the Go benchmark format.
func benchmarkLines(t *test, values map[string]float64) string {
	lines := fmt.Sprintf("BenchmarkRow/%s %d %g cpu-ns/op %g allocs/op\n",
		t.name, t.n, values[perOpCPU], values[perOpAllocs])
	for _, f := range t.figures {
		if v, ok := values[f.key]; ok && !slices.Contains(uncompared, f.key) {
			unit := cmp.Or(strings.ReplaceAll(f.unit, " ", "-"), "count")
			lines += fmt.Sprintf("BenchmarkRow/%s/%s %d %g %s\n", t.name, f.key, t.n, v, unit)
		}
	}
	return lines
}

// What every row has besides its own figures.
const (
	perOpCPU    = "cpu/op"
	perOpAllocs = "allocs/op"
)
