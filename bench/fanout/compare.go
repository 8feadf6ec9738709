// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// result is one row on one side in one round.
type result struct {
	perCPUSecond float64
	p99          time.Duration
	socketBytes  int
}

func compare(ctx context.Context, cfg config) error {
	rows := []row{{pubsubMode, smallRoom}, {pubsubMode, cfg.sockets}, {logMode, smallRoom}, {logMode, cfg.sockets}}
	rows = slices.DeleteFunc(rows, func(r row) bool { return !cfg.only.MatchString(r.String()) })
	results := map[string]map[row][]result{banyanSide: {}, centrifugeSide: {}}
	sides := []string{banyanSide, centrifugeSide}
	for round := range cfg.rounds {
		for _, side := range sides {
			err := withServers(ctx, side, func(s *servers) error {
				for _, r := range rows {
					measured, err := measure(ctx, cfg, s, r)
					if err != nil {
						return fmt.Errorf("%v: %w", r, err)
					}
					fmt.Fprintf(os.Stderr, "round %d  %s  %v  %+v\n", round+1, side, r, measured)
					results[side][r] = append(results[side][r], measured)
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
		slices.Reverse(sides)
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "row\tdeliveries per CPU-second, Banyan\tcentrifuge\tratio\tp99 ms, Banyan / centrifuge\tKiB per idle socket")
	for _, r := range rows {
		ours, theirs := medians(results[banyanSide][r]), medians(results[centrifugeSide][r])
		fmt.Fprintf(out, "%v\t%.0f\t%.0f\t%.2f\t%.1f / %.1f\t%.1f / %.1f\n", r, ours.perCPUSecond, theirs.perCPUSecond,
			ours.perCPUSecond/theirs.perCPUSecond, 1000*ours.p99.Seconds(), 1000*theirs.p99.Seconds(),
			float64(ours.socketBytes)/1024, float64(theirs.socketBytes)/1024)
	}
	return out.Flush()
}

func medians(list []result) result {
	return result{
		median(list, func(r result) float64 { return r.perCPUSecond }),
		median(list, func(r result) time.Duration { return r.p99 }),
		median(list, func(r result) int { return r.socketBytes }),
	}
}

func median[T cmp.Ordered](list []result, of func(result) T) T {
	var values []T
	for _, r := range list {
		values = append(values, of(r))
	}
	slices.Sort(values)
	return values[len(values)/2]
}

func measure(ctx context.Context, cfg config, s *servers, r row) (measured result, _ error) {
	if err := pause(ctx, time.Second); err != nil { // the sockets of the last row close
		return measured, err
	}
	before, err := s.memory(ctx)
	if err != nil {
		return measured, err
	}
	a := newAudience(s, r, cfg.sockets)
	disconnect, err := a.connect(ctx)
	defer disconnect()
	if err != nil {
		return measured, err
	}
	after, err := s.memory(ctx)
	if err != nil {
		return measured, err
	}
	measured.socketBytes = (after - before) / cfg.sockets

	if err := a.publish(ctx, cfg.deliveries, within(time.Second)); err != nil { // warms up
		return measured, err
	}
	warm, warmCounts := a.delivered.Load(), slices.Clone(a.published)
	saveProfiles := s.profile(ctx, cfg, r)
	used := s.cpuTime()
	err = a.publish(ctx, cfg.deliveries, within(cfg.duration))
	used = s.cpuTime() - used
	if err := errors.Join(err, saveProfiles()); err != nil {
		return measured, err
	}
	measured.perCPUSecond = float64(a.delivered.Load()-warm) / used.Seconds()

	disconnect()
	var latencies []time.Duration
	for _, l := range a.listeners {
		latencies = append(latencies, l.latencies[warmCounts[l.number/r.roomSize]:]...)
	}
	if len(latencies) == 0 {
		return measured, errors.New("nothing was published: raise -for or -deliveries")
	}
	slices.Sort(latencies)
	measured.p99 = latencies[len(latencies)*99/100]
	return measured, nil
}

func within(d time.Duration) func() bool {
	end := time.Now().Add(d)
	return func() bool { return time.Now().Before(end) }
}

// profile starts the profiles of -cpuprofile, and returns a function that waits for them.
func (s *servers) profile(ctx context.Context, cfg config, r row) (save func() error) {
	errs := make([]error, nodes)
	var saving sync.WaitGroup
	for i := 0; i < nodes && cfg.profileDir != ""; i++ {
		saving.Go(func() {
			url := fmt.Sprintf("http://%s/profile?seconds=%.0f", s.addrs[i], cfg.duration.Seconds())
			profile, err := harness.Request(ctx, http.DefaultClient, "GET", url)
			errs[i] = err
			if err == nil {
				errs[i] = os.WriteFile(filepath.Join(cfg.profileDir, fmt.Sprintf("%s.%v.node%d.pprof", s.side, r, i+1)), profile, 0o644)
			}
		})
	}
	return func() error {
		saving.Wait()
		return errors.Join(errs...)
	}
}
