// SPDX-License-Identifier: Apache-2.0

//go:build unix

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// A scenario is one line of the table.
type scenario struct {
	name      string
	entities  int
	reminders int // if there are any, the node restarts before the measurement, so that all entities sleep
	runs      int // of a workflow that sleeps
}

// run measures the scenario on a new database in a temporary directory. t holds the settings from the command line.
func (s scenario) run(ctx context.Context, t task) (r report, err error) {
	g, err := harness.NewGroup("bench-idle-")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, g.Close()) }()
	cookie := filepath.Join(g.Dir, "cookie")
	if err := os.WriteFile(cookie, []byte(rand.Text()), 0o600); err != nil {
		return r, err
	}
	t.ServiceArgs = []string{
		"-data", filepath.Join(g.Dir, "data"), "-cookie-file", cookie, "-epmd", strconv.Itoa(g.Port()),
	}
	t.Entities = s.entities
	t.Reminders = s.reminders
	t.Runs = s.runs
	t.Phase = fillAndMeasure
	if s.reminders > 0 {
		t.Phase = fillOnly
		if _, err := runTask(ctx, t); err != nil {
			return r, err
		}
		t.Phase = measureOnly
	}
	return runTask(ctx, t)
}

// runTask runs t in a new node process. The task goes to its standard input, which stays open for as long as this
// process lives, and the report comes from its standard output.
func runTask(ctx context.Context, t task) (r report, err error) {
	self, err := os.Executable()
	if err != nil {
		return r, err
	}
	var output bytes.Buffer
	cmd := exec.CommandContext(ctx, self, nodeCommand)
	cmd.Stdout, cmd.Stderr = &output, os.Stderr
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "BANYAN_") })
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return r, err
	}
	if err := cmd.Start(); err != nil {
		return r, err
	}
	if err := errors.Join(json.NewEncoder(stdin).Encode(t), cmd.Wait()); err != nil {
		return r, fmt.Errorf("node process: %w", err)
	}
	err = json.Unmarshal(output.Bytes(), &r)
	return r, err
}
