// SPDX-License-Identifier: Apache-2.0

// Interop measures a Banyan node and an Erlang node as the peer of one and the same Erlang client, alternating, in one run.
//
//	go run -C bench ./interop [--rounds 5] [--raw FILE]
package main

import (
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/harness"
)

//go:embed client.erl
var client []byte

const cookie = "interopinteropinterop"

// rows are what client.erl measures, with the least ratio to Erlang's figure that is asked for.
var rows = []struct {
	name, what string
	least      float64
}{
	{"roundtrips", "echo round trips, /s", 1},
	{"pipelined", "pipelined echoes, /s", 1},
	{"megabyte", "1 MB payloads there and back, MB/s", 0.7},
	{"erpc", "erpc calls, one caller, /s", 1},
	{"erpc16", "erpc calls, 16 callers, /s", 1},
}

func main() {
	rounds := flag.Int("rounds", 5, "how often each is measured")
	raw := flag.String("raw", "", "file for the raw figures")
	flag.Parse()
	if err := run(*rounds, *raw); err != nil {
		fmt.Fprintln(os.Stderr, "interop:", err)
		os.Exit(1)
	}
}

func run(rounds int, raw string) error {
	g, err := harness.NewGroup("interop")
	if err != nil {
		return err
	}
	defer g.Close()
	ctx, dir, epmd := context.Background(), g.Dir, g.Port()
	if err := os.WriteFile(filepath.Join(dir, "client.erl"), client, 0o600); err != nil {
		return err
	}
	target := filepath.Join(dir, "target")
	for _, build := range []harness.Command{
		command(dir, 0, "erlc", "client.erl"),
		harness.Cmd("go", "build", "-o", target, "../internal/test/interoptarget"),
	} {
		if _, err := build.Run(ctx); err != nil {
			return err
		}
	}
	for _, server := range []harness.Command{
		command(dir, epmd, target, "--name", "bt@127.0.0.1", "--cookie", cookie, "--hidden", "--stdin"),
		erl(dir, epmd, "et", `client:target(), io:format("ready~n"), io:get_line(""), halt(0).`),
	} {
		p, err := g.Start(server)
		if err == nil {
			_, err = p.Expect("ready", harness.Timeout)
		}
		if err != nil {
			return err
		}
	}
	out, err := erl(dir, epmd, "ec", fmt.Sprintf("client:main('bt@127.0.0.1', 'et@127.0.0.1', %d).", rounds)).Run(ctx)
	if err != nil {
		return fmt.Errorf("the client: %w", err)
	}
	if raw != "" {
		if err := os.WriteFile(raw, []byte(out), 0o644); err != nil {
			return err
		}
	}
	return report(os.Stdout, out)
}

// command is a program with a home and an epmd of its own.
func command(dir string, epmd int, name string, args ...string) harness.Command {
	cmd := harness.Cmd(name, args...)
	cmd.Dir = dir
	return cmd.WithEnv(erltest.Env(dir, epmd)...)
}

func erl(dir string, epmd int, alive, eval string) harness.Command {
	return command(dir, epmd, "erl", "-noshell", "-name", alive+"@127.0.0.1", "-hidden", "-setcookie", cookie,
		"-kernel", "inet_dist_use_interface", "{127,0,0,1}", "-pa", dir, "-eval", eval)
}

// report prints medians and ratios; an error if a bar is missed.
func report(w io.Writer, raw string) error {
	figures := map[string][]float64{}
	for line := range strings.Lines(raw) {
		f := strings.Fields(line)
		if len(f) != 4 {
			continue
		}
		v, err := strconv.ParseFloat(f[3], 64)
		if err != nil {
			return fmt.Errorf("%q: %w", line, err)
		}
		figures[f[0]+" "+f[1]] = append(figures[f[0]+" "+f[1]], v)
	}
	var missed []error
	fmt.Fprintln(w, "| row | Banyan target | Erlang target | ratio | wanted |\n|---|---|---|---|---|")
	for _, r := range rows {
		b, e := median(figures[r.name+" banyan"]), median(figures[r.name+" erlang"])
		if e == 0 {
			return fmt.Errorf("no figure for %s", r.name)
		}
		fmt.Fprintf(w, "| %s | %.0f | %.0f | %.2f | %.1f |\n", r.what, b, e, b/e, r.least)
		if b/e < r.least {
			missed = append(missed, fmt.Errorf("%s: %.2f x Erlang, %.1f wanted", r.what, b/e, r.least))
		}
	}
	return errors.Join(missed...)
}

func median(v []float64) float64 {
	if len(v) == 0 {
		return 0
	}
	v = slices.Clone(v)
	slices.Sort(v)
	return v[len(v)/2]
}
