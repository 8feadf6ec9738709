// SPDX-License-Identifier: Apache-2.0

//go:build linux

// Command survey times the features of the first layer, each next to the same work in Erlang/OTP. See ../README.md.
//
//	survey [flags] [ROW...]
//
// A ROW is a name or a regular expression.
package main

import (
	"cmp"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

//go:embed survey.erl
var erlangSide []byte

// side is an implementation that is measured.
type side string

const (
	banyanSide side = "banyan"
	otpSide    side = "erlang"
)

func main() {
	if name := os.Getenv("SURVEY_SCENARIO"); name != "" {
		runNode(name)
		return
	}
	log.SetFlags(0)
	var d driver
	flag.DurationVar(&d.budget, "for", 200*time.Millisecond, "CPU `time` for each row, size, side and round")
	flag.DurationVar(&d.limit, "limit", 5*time.Minute, "wall-clock `time` after which a scenario fails")
	flag.IntVar(&d.port, "port", 24369, "the port mapper's `port`; the nodes use the next six")
	flag.StringVar(&d.profiles, "cpuprofile", "", "a `directory` for CPU profiles of the Banyan nodes")
	rounds := flag.Int("rounds", 3, "runs of each scenario, size and side")
	scale := flag.Int("scale", 1, "a factor for all sizes, from 1 to 9")
	alone := flag.Bool("alone", false, "do not run Erlang")
	list := flag.Bool("list", false, "list the rows and what their size means")
	flag.Parse()
	if *rounds < 1 || *scale < 1 || *scale > 9 {
		log.Fatal("-rounds must be at least 1, and -scale from 1 to 9")
	}
	pattern, err := regexp.Compile("^(" + cmp.Or(strings.Join(flag.Args(), "|"), ".*") + ")$")
	if err != nil {
		log.Fatal(err)
	}
	d.selected = pattern.MatchString
	chosen := slices.DeleteFunc(scenarios, func(s scenario) bool { return !slices.ContainsFunc(s.rowNames(), d.selected) })
	if len(chosen) == 0 {
		log.Fatal("no such row: see -list")
	}
	if *list {
		for _, s := range chosen {
			fmt.Printf("%s\n\tnodes: %d; size: %s\n", s.rows, s.nodes, s.sizeIs)
		}
		return
	}
	sides := []side{banyanSide, otpSide}
	if *alone {
		sides = sides[:1]
	}
	if err := d.survey(chosen, sides, *rounds, *scale); err != nil {
		log.Fatal(err)
	}
}

// survey runs the scenarios and prints their rows. A scenario that fails does not stop the others.
func (d driver) survey(chosen []scenario, sides []side, rounds, scale int) (failed error) {
	var err error
	d.beams, err = os.MkdirTemp("", "survey")
	if err != nil {
		return err
	}
	defer os.RemoveAll(d.beams)
	source := filepath.Join(d.beams, "survey.erl")
	if err := os.WriteFile(source, erlangSide, 0o600); err != nil {
		return err
	}
	compile := exec.Command("erlc", "survey.erl")
	compile.Dir = d.beams
	if out, err := compile.CombinedOutput(); err != nil {
		return fmt.Errorf("compile the Erlang side, which needs OTP 25 or later in PATH: %w\n%s", err, out)
	}
	epmd := command("epmd", "-port", strconv.Itoa(d.port), "-address", "127.0.0.1")
	if err := epmd.Start(); err != nil {
		return err
	}
	defer kill(epmd)

	r := newReport()
	for _, s := range chosen {
		sizes := [2]int{scale * s.size, 10 * scale * s.size}
		for range rounds {
			slices.Reverse(sides)
			for _, size := range sizes {
				for _, side := range sides {
					results, err := d.run(s, side, size)
					if err != nil {
						failed = errors.Join(failed, fmt.Errorf("%s, size %d, %s: %w", s.name, size, side, err))
					}
					r.add(results, size, side)
				}
			}
		}
		for _, row := range s.rowNames() {
			if d.selected(row) {
				r.printRow(row, sizes)
			}
		}
	}
	r.printSummary()
	return failed
}
