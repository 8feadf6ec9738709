// SPDX-License-Identifier: Apache-2.0

// Entities measures reads, writes and wake-ups of entities with up to 100,000 elements.
//
//	go run -C bench ./entities
//
// The nodes are in this process, and talk over TCP. It exits with 1 if a call fails.
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime/pprof"
)

func main() {
	rounds := flag.Int("rounds", 9, "measurements of each entity")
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
	err := large(*rounds)
	pprof.StopCPUProfile()
	if err != nil {
		fmt.Fprintln(os.Stderr, "entities:", err)
		os.Exit(1)
	}
}
