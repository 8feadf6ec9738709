// SPDX-License-Identifier: Apache-2.0

//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// nodeCommand is the argument with which the benchmark runs its own executable as a node.
const nodeCommand = "node"

// A phase is the part of a scenario that one node process performs.
type phase string

const (
	fillAndMeasure phase = "fill and measure" // the entities stay awake
	fillOnly       phase = "fill"             // then the node stops gracefully
	measureOnly    phase = "measure"          // after fillOnly, on the same database
)

// A task is the input of a node process.
type task struct {
	Phase               phase
	ServiceArgs         []string
	Entities, Reminders int
	Runs                int // if positive, the node has a workflow instead of the entities
	Callers             int
	Window, Settle      time.Duration
}

// runNode is the main function of a node process.
func runNode() error {
	var t task
	if err := json.NewDecoder(os.Stdin).Decode(&t); err != nil {
		return fmt.Errorf("read task: %w", err)
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // returns if the parent is killed
		os.Exit(1)
	}()
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))

	idleTimeout := time.Hour
	if t.Phase == fillOnly {
		idleTimeout = 2 * time.Second // bounds memory use during the fill
	}
	kind := declareAccounts(idleTimeout)
	var declared place.Placed = kind
	perform := func(ctx context.Context, p *place.Placer) (report, error) { return t.perform(ctx, p, kind) }
	if t.Runs > 0 {
		w := defineSleeper()
		declared = w
		perform = func(ctx context.Context, p *place.Placer) (report, error) { return t.measureRuns(ctx, p, w) }
	}

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	started, stopped := make(chan *service.Service, 1), make(chan error, 1)
	go func() {
		stopped <- service.Run(ctx, "idle", t.ServiceArgs, declared, service.Signals(),
			service.Start(func(_ context.Context, s *service.Service) error {
				started <- s
				return nil
			}))
	}()
	var s *service.Service
	select {
	case s = <-started:
	case err := <-stopped:
		return errors.Join(errors.New("the node did not start"), err)
	}

	r, err := perform(s.Node.Context(ctx), s.Placer)
	if err == nil && t.Phase == fillOnly { // in the other phases the database is discarded
		stop()
		err = <-stopped
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

func (t task) perform(ctx context.Context, placer *place.Placer, kind accounts) (report, error) {
	if t.Phase != measureOnly {
		if err := fill(ctx, kind, t); err != nil || t.Phase == fillOnly {
			return report{}, err
		}
	}
	r, err := measure(ctx, placer, t.Settle, t.Window)
	if err != nil {
		return r, err
	}
	wantAwake := t.Entities
	if t.Phase == measureOnly {
		wantAwake = 0
	}
	if r.Awake != wantAwake {
		return r, fmt.Errorf("%d entities are awake after the measurement, want %d", r.Awake, wantAwake)
	}
	return r, checkSample(ctx, kind, t)
}
