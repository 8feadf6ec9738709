// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	defaultScalingSizes = "3,6,9,12"
	// defaultScalingDuration keeps the complete run near eight minutes.
	defaultScalingDuration = 3 * time.Second
	// minQuotaPercent is 1 ms in each quotaPeriod, the least that Linux accepts.
	minQuotaPercent = 5
)

// scalingConfig is the part of the command line that -scaling has. The rows share -quota.
type scalingConfig struct {
	enabled      bool
	quotaPercent float64    // of a core, for each machine; 0 with addrs
	addrs        [][]string // of each running cluster
	svgFile      string
	sides        []scalingSide
}

func (s *scalingConfig) addFlags(flags *flag.FlagSet) {
	flags.BoolVar(&s.enabled, "scaling", false, "measure throughput by cluster size, with a CPU quota for each node")
	flags.Float64Var(&s.quotaPercent, "quota", 10, "the CPU of each node, in `percent` of a core; "+
		"without -scaling, the default is no limit")
	flags.StringVar(&s.svgFile, "svg", "", "with -scaling: write a chart to `file`")
	flags.Func("addrs", "with -scaling: the HTTP `addresses` of a running cluster, with commas; "+
		"repeat it to compare clusters with the first", s.addCluster)
}

func (s *scalingConfig) addCluster(list string) error {
	addrs := strings.Split(list, ",")
	seen := slices.Concat(s.addrs...)
	for _, addr := range addrs {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return err
		}
		if slices.Contains(seen, addr) {
			return fmt.Errorf("%s is listed twice", addr)
		}
		seen = append(seen, addr)
	}
	s.addrs = append(s.addrs, addrs)
	return nil
}

// checkModeFlags rejects flags that the chosen mode would ignore. given has the names of the flags that are set.
func checkModeFlags(given map[string]bool, scaling bool) error {
	for _, name := range []string{"svg", "addrs"} {
		if given[name] && !scaling {
			return fmt.Errorf("-%s needs -scaling", name)
		}
	}
	for _, name := range []string{"stored", "on-postgres"} {
		if given[name] && scaling {
			return fmt.Errorf("-%s cannot be combined with -scaling", name)
		}
	}
	for _, name := range []string{"nodes", "quota", "copies"} {
		if given[name] && given["addrs"] {
			return fmt.Errorf("-%s cannot be combined with -addrs", name)
		}
	}
	return nil
}

// plan fills in the sides. nodes and sides are the values of those flags.
func (s *scalingConfig) plan(nodes, sides string, only *regexp.Regexp, copies int) error {
	banyanRows, postgresRows, err := selectScalingRows(only)
	if err != nil {
		return err
	}
	banyanSide := scalingSide{name: "banyan", rows: banyanRows, profiled: true}
	if s.addrs != nil {
		if sides == "postgres" {
			return errors.New("-addrs takes Banyan nodes, and cannot be combined with -sides postgres")
		}
		for _, addrs := range s.addrs {
			connect := func(ctx context.Context, c *cluster) error { return c.connect(ctx, addrs) }
			banyanSide.clusters = append(banyanSide.clusters, connect)
		}
		s.quotaPercent = 0
		s.sides = []scalingSide{banyanSide}
		return s.checkChart()
	}

	sizes, err := parseSizes(nodes)
	if err != nil {
		return err
	}
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		return errors.New("-scaling needs root on Linux to create cgroups: use sudo, or -addrs with a running cluster")
	}
	if sides != "postgres" {
		for _, size := range sizes {
			start := func(ctx context.Context, c *cluster) error { return c.startBanyan(ctx, size, copies) }
			banyanSide.clusters = append(banyanSide.clusters, start)
		}
		s.sides = append(s.sides, banyanSide)
	}
	if sides != "banyan" && len(postgresRows) > 0 {
		pg, err := findPostgres()
		if err != nil {
			return err
		}
		postgresSide := scalingSide{name: "postgres", rows: postgresRows}
		for _, size := range sizes {
			start := func(ctx context.Context, c *cluster) error { return c.startPostgres(ctx, pg, size) }
			postgresSide.clusters = append(postgresSide.clusters, start)
		}
		s.sides = append(s.sides, postgresSide)
	}
	if len(s.sides) == 0 {
		return fmt.Errorf("-only %q matches no row that PostgreSQL has", only)
	}
	return s.checkChart()
}

func (s *scalingConfig) checkChart() error {
	if s.svgFile != "" && len(s.sides[0].clusters) < 2 {
		return errors.New("-svg needs at least two clusters to compare")
	}
	return nil
}

func selectScalingRows(only *regexp.Regexp) (banyanRows, postgresRows []scalingRow, err error) {
	var names []string
	for _, row := range scalingRows {
		names = append(names, row.name)
		if !only.MatchString(row.name) {
			continue
		}
		banyanRows = append(banyanRows, row)
		if !row.banyanOnly {
			postgresRows = append(postgresRows, row)
		}
	}
	if len(banyanRows) == 0 {
		return nil, nil, fmt.Errorf("-only %q matches none of the rows %v", only, names)
	}
	return banyanRows, postgresRows, nil
}

// parseSizes returns the sizes in ascending order. The first is that of the reference, whether it is listed or not.
func parseSizes(list string) ([]int, error) {
	sizes := []int{replicas}
	for field := range strings.SplitSeq(list, ",") {
		size, err := strconv.Atoi(field)
		if err != nil || size < replicas {
			return nil, fmt.Errorf("invalid -nodes %q: want numbers of at least %d, with commas", list, replicas)
		}
		sizes = append(sizes, size)
	}
	slices.Sort(sizes)
	return slices.Compact(sizes), nil
}
