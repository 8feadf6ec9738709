// SPDX-License-Identifier: Apache-2.0

//go:build linux

// Command uptime runs the monitor of examples/basics/9-uptime on real nodes, and judges it by the requests that its
// targets receive. It needs root, ip and nft, and runs in a network namespace of its own.
//
//	go run -C bench ./uptime            # joins, kills, pauses, partitions and restarts
//	go run -C bench ./uptime -scaling   # twelve nodes compared with three
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/banyan-go/banyan/internal/test/firewall"
	"github.com/banyan-go/banyan/internal/test/harness"
)

var (
	scaling = flag.Bool("scaling", false, "measure the scaling instead of running the faults")
	program = flag.String("program", "", "the `path` of another monitor with the same flags and routes")
	logs    = flag.String("logs", "", "a `directory` for the logs of the nodes")
)

// busyHook is added to the example. Two goroutines compute while the node's directory has the file "busy".
const busyHook = `package main

import (
	"os"
	"sync/atomic"
	"time"
)

func init() {
	var busy atomic.Bool
	burn := func() {
		for busy.Load() {
		}
	}
	go func() {
		for range time.Tick(time.Second) {
			_, err := os.Stat("busy")
			if was := busy.Swap(err == nil); !was {
				go burn()
				go burn()
			}
		}
	}()
}
`

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "uptime:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	group, err := harness.NewGroup("uptime")
	if err != nil {
		return err
	}
	defer group.Close()
	if !firewall.Isolated() {
		if *program == "" {
			*program, err = build(ctx, group.Dir)
		}
		if err != nil {
			return err
		}
		return firewall.RunIsolated(ctx, append(os.Args[1:], "-program", *program))
	}
	if err := firewall.SetUp(); err != nil {
		return err
	}
	if *scaling {
		return measureScaling(ctx, group)
	}
	return runFaults(ctx, group)
}

func build(ctx context.Context, dir string) (string, error) {
	example, err := filepath.Abs("../examples/basics/9-uptime")
	if err != nil {
		return "", err
	}
	hook, overlay, binary := filepath.Join(dir, "busy.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "monitor")
	replacements, err := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(example, "busy.go"): hook}})
	if err := errors.Join(err, os.WriteFile(hook, []byte(busyHook), 0o600), os.WriteFile(overlay, replacements, 0o600)); err != nil {
		return "", err
	}
	_, err = harness.Cmd("go", "build", "-C", example, "-overlay", overlay, "-o", binary).Run(ctx)
	return binary, err
}
