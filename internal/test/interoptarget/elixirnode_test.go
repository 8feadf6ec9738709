// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// elixirNode is a real Elixir node that runs testdata/interop.exs.
type elixirNode struct {
	name string
	*harness.Process
}

// startElixir starts it; it drives these targets, which are all visible or all hidden. erl are arguments for the Erlang VM.
func startElixir(t *testing.T, alive string, epmdPort int, visible bool, targets []*target, erl ...string) *elixirNode {
	t.Helper()
	elixir := needs.Elixir(t)
	script, err := filepath.Abs("testdata/interop.exs")
	if err != nil {
		t.Fatal(err)
	}
	e := &elixirNode{name: alive + "@127.0.0.1"}
	kind := "hidden"
	if visible {
		kind = "visible"
	}
	args := []string{"--name", e.name, "--cookie", "monster", "--erl",
		strings.Join(append([]string{"-kernel logger_level emergency -kernel inet_dist_use_interface {127,0,0,1}"}, erl...), " "), script, kind}
	for _, tg := range targets {
		args = append(args, tg.name)
	}
	e.Process = erltest.StartVM(t, harness.Cmd(elixir, args...).WithEnv("LANG=C.UTF-8"), epmdPort)
	return e
}

// eval evaluates one line and gives what it prints as; each line that comes before goes to other.
func (e *elixirNode) eval(t *testing.T, expr string, other func(line string)) string {
	t.Helper()
	harness.Check(t, e.Send(expr))
	for {
		line, err := e.Line(4 * time.Minute) // for a hang; the scenarios have time-outs of their own
		harness.Check(t, err)
		if result, found := strings.CutPrefix(line, "=> "); found {
			return result
		}
		other(line)
	}
}

// result evaluates one line.
func (e *elixirNode) result(t *testing.T, expr string) string {
	t.Helper()
	return e.eval(t, expr, func(line string) { t.Log("elixir:", line) })
}

// ran is what one scenario came to.
type ran struct{ target, name, failure string }

// run runs the scenarios of all targets, at once, or those of one again, and gives what came of each.
func (e *elixirNode) run(t *testing.T, again ...int) (all []ran) {
	t.Helper()
	var modules []string
	for _, i := range again {
		modules = append(modules, fmt.Sprintf("Interop.Target%d", i))
	}
	call := "Interop.run()"
	if len(again) > 0 {
		call = "Interop.run([" + strings.Join(modules, ", ") + "])"
	}
	got := e.eval(t, call, func(line string) {
		word, rest, _ := strings.Cut(line, " ")
		target, rest, _ := strings.Cut(rest, " ")
		switch word {
		case "ok":
			all = append(all, ran{target, rest, ""})
		case "FAILED":
			name, text, _ := strings.Cut(rest, ` "`)
			if s, err := strconv.Unquote(`"` + text); err == nil {
				text = s
			}
			all = append(all, ran{target, name, "it failed: " + text})
		default:
			t.Log("elixir:", line)
		}
	})
	failed := 0
	for _, r := range all {
		if r.failure != "" {
			failed++
		}
	}
	if want := fmt.Sprintf("{%d, %d}", len(all), failed); got != want || len(all) == 0 {
		t.Errorf("Elixir counts %s scenarios and failures, we saw %s", got, want)
	}
	return all
}
