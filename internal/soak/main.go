// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"time"
)

func main() {
	minutes := flag.Float64("minutes", 10, "how long, at most")
	seed := flag.Uint64("seed", 1, "the first seed")
	seeds := flag.Uint64("seeds", 0, "how many seeds; 0: as many as the time allows")
	replay := flag.Bool("replay", false, "run each seed twice, and compare what happened")
	cuts := flag.Int("cuts", 0, "simulate so many power cuts instead")
	damage := flag.Int("damage", 0, "flip a bit so many times in each kind of file instead")
	processes := flag.Bool("processes", false, "run five real nodes in network namespaces under a nemesis instead; needs root")
	full := flag.Int("full", 0, "fill a disk so many times instead")
	flag.Parse()
	if *processes {
		run("run", "./db/internal/proof/faults", fmt.Sprintf("-for=%gm", *minutes), fmt.Sprintf("-seed=%d", *seed))
		return
	}
	switch {
	case *cuts > 0:
		simulate("^Test(Trade)?PowerCuts$", *seed, fmt.Sprintf("-cuts=%d", *cuts))
	case *full > 0:
		simulate("^TestFullDisk$", *seed, fmt.Sprintf("-fulls=%d", *full))
	case *damage > 0:
		simulate("^TestDamage$", *seed, fmt.Sprintf("-rots=%d", *damage))
	default:
		end, all := time.Now().Add(time.Duration(*minutes*float64(time.Minute))), cmp.Or(*seeds, math.MaxUint64)
		for done := uint64(0); done < all && time.Now().Before(end); done += seedsPerProcess {
			simulate("^TestSoak$", *seed+done, fmt.Sprintf("-soak=%v", time.Until(end)),
				fmt.Sprintf("-most=%d", min(all-done, seedsPerProcess)), fmt.Sprintf("-replay=%t", *replay))
		}
	}
}

// seedsPerProcess bounds memory. A store that has failed cannot be closed, so each seed leaves some 10 MB behind.
const seedsPerProcess = 100

// simulate runs a test of the simulation. That is internal to package db, so it is run as db's own test.
func simulate(test string, seed uint64, args ...string) {
	run(append([]string{"test", "./db/internal/proof/sim", "-run", test, "-count=1", "-timeout=0", "-v", "-args", fmt.Sprintf("-seed=%d", seed)}, args...)...)
}

// run runs the go command, and fails as it does.
func run(args ...string) {
	cmd := exec.Command("go", args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}
