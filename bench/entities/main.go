// SPDX-License-Identifier: Apache-2.0

// Entities measures the entities of package place on this machine.
//
//	go run -C bench ./entities --how calls     # a call to one beside one to a plain process, local and remote
//	go run -C bench ./entities --how saved     # calls that are stored, beside transactions of one row
//	go run -C bench ./entities --how drain     # a node with its part of 100,000 drains under 5,000 calls a second
//	go run -C bench ./entities --how join      # a node joins two others: shards that move, and how even it is
//	go run -C bench ./entities --how memory    # 100,000 awake, 1,000,000 asleep on one node: bytes, wake-ups
//	go run -C bench ./entities --how large     # entities with up to 100,000 elements: reads, writes, wake-ups
//
// The nodes are in this process, and talk over TCP. It exits with 1 if a call was lost, doubled or out
// of order, or has failed.
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime/pprof"
)

func main() {
	how := flag.String("how", "calls", "calls, saved, drain, join, memory or large")
	rounds := flag.Int("rounds", 9, "how often two things take turns")
	count := flag.Int("entities", 100_000, "how many are awake, with drain and memory")
	rate := flag.Int("rate", 5000, "calls in a second, with drain")
	profile := flag.String("cpuprofile", "", "write a profile of the processors here")
	flag.Parse()
	if *profile != "" {
		f, err := os.Create(*profile)
		if err == nil {
			err = pprof.StartCPUProfile(f)
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "entities:", err)
			os.Exit(1)
		}
	}
	do := map[string]func() error{
		"calls": func() error { return compareCalls(*rounds) }, "saved": func() error { return compareSaved(*rounds) },
		"drain": func() error { return drain(*count, *rate) }, "join": join, "memory": func() error { return memory(*count) },
		"large": func() error { return large(*rounds) },
	}[*how]
	err := fmt.Errorf("--how %q: use calls, saved, drain, join, memory or large", *how)
	if do != nil {
		err = do()
	}
	pprof.StopCPUProfile()
	if err != nil {
		fmt.Fprintln(os.Stderr, "entities:", err)
		os.Exit(1)
	}
}
