// SPDX-License-Identifier: Apache-2.0

// Command bench measures Banyan beside Erlang/OTP and plain Go doing the same work, and prints a table: see README.md.
package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == childCommand {
		runChild(os.Args[2:])
		return
	}
	rounds := flag.Int("rounds", 5, "runs of each contender, alternating")
	only := flag.String("only", "", "run the tests whose name matches this regular expression")
	quick := flag.Bool("quick", false, "a fifth of the work, and 10 s where 30 s are asked: a smoke test, not a measurement")
	out := flag.String("out", "", "directory for raw results; default out, with -quick none")
	quiet := flag.Duration("quiet", 0, "before each run wait for so long at most until others leave the machine alone")
	against := flag.String("against", "", "compare Banyan with itself as it was at this `commit`, in 15 rounds unless -rounds says else")
	list := flag.Bool("list", false, "list the tests and end")
	flag.Parse()
	match, err := regexp.Compile(*only)
	if err != nil || flag.NArg() > 0 || *rounds < 1 {
		fmt.Fprintln(os.Stderr, "bench: bad arguments:", err, flag.Args())
		os.Exit(2)
	}
	if *list {
		for _, t := range suite() {
			fmt.Printf("%-4s %-24s %s\n", t.row, t.name, t.title)
		}
		return
	}
	if given("against") {
		if given("out") {
			fmt.Fprintln(os.Stderr, "bench: -against does not use -out: redirect the standard output to a file")
			os.Exit(2)
		}
		if !given("rounds") {
			*rounds = againstRounds
		}
		c := &comparison{commit: *against, rounds: *rounds, quick: *quick, quiet: *quiet, header: machine(commandLine())}
		os.Exit(c.run(*only, match))
	}
	if *out == "" && !*quick {
		*out = "out"
	}
	d := &driver{rounds: *rounds, quick: *quick, quiet: *quiet, out: *out, command: commandLine()}
	if !d.run(match) {
		os.Exit(1)
	}
}

// commandLine is how this run can be repeated.
func commandLine() string {
	s := "go run -C bench ."
	for _, a := range os.Args[1:] {
		s += " " + a
	}
	return s
}

// given reports whether a flag stands on the command line.
func given(name string) (found bool) {
	flag.Visit(func(f *flag.Flag) { found = found || f.Name == name })
	return found
}
