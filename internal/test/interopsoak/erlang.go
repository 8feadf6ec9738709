// SPDX-License-Identifier: Apache-2.0

package main

import (
	_ "embed"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/harness"
)

//go:embed testdata/soak.erl
var source []byte

// erlang is a real node that evaluates lines. One goroutine at a time may use it.
type erlang struct {
	name banyan.Atom
	*harness.Process
}

func startErlang(dir, alive string, epmdPort int, cookie string) (*erlang, error) {
	e := &erlang{name: banyan.Atom(alive + "@127.0.0.1")}
	cmd, err := erltest.Command(dir, string(e.name), cookie, "soak", source)
	if err == nil {
		e.Process, err = cmd.WithEnv(erltest.Env(dir, epmdPort)...).Start()
	}
	if err != nil {
		return nil, err
	}
	if got, err := e.eval("1 + 1"); err != nil || got != "2" {
		return nil, fmt.Errorf("%s says %q: %w", e.name, got, err)
	}
	return e, nil
}

// eval gives the result as ~0p prints it.
func (e *erlang) eval(expr string) (string, error) {
	if err := e.Send(expr + "."); err != nil {
		return "", err
	}
	return e.Expect("=> ", 10*time.Minute)
}

// resident is the resident memory of a process, in bytes; 0 where it cannot be told.
func resident(pid int) int64 {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0
	}
	f := strings.Fields(string(b))
	if len(f) < 2 {
		return 0
	}
	n, err := strconv.ParseInt(f[1], 10, 64)
	if err != nil {
		return 0
	}
	return n * int64(os.Getpagesize())
}
