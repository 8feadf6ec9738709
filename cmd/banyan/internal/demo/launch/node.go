// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"encoding/gob"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/mapreduce"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/sick"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/metrics"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/sysmon"
)

// NodeCommand is the argument that makes the executable run [NodeMain].
const NodeCommand = "demo-node"

// tickTime is the timeout for a silent node. It is short, because a node on loopback is silent only if it is paused.
const tickTime = 8 * time.Second

// nodeConfig is what the launcher writes to the standard input of a node.
type nodeConfig struct {
	Job      mapreduce.Config
	Name     banyan.Atom
	Cookie   string
	EPMDPort int    // of this run's port mapper, which one of the nodes serves
	HTTP     string // the address for metrics and health checks, if any
	Sick     bool
	Cure     time.Duration
}

// short returns the letter of a node: a for 0.
func short(node int) string { return string(rune('a' + node)) }

func nodeName(node int) banyan.Atom { return banyan.Atom(short(node) + "@127.0.0.1") }

// NodeMain runs a node, and returns when that has stopped.
func NodeMain(ctx context.Context) error {
	signal.Ignore(os.Interrupt) // Ctrl-C reaches the launcher too, which stops the nodes
	var c nodeConfig
	if err := gob.NewDecoder(os.Stdin).Decode(&c); err != nil {
		return fmt.Errorf(`read the node's configuration: %w: run "banyan demo", which starts the nodes`, err)
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // returns when the launcher has exited
		os.Exit(1)
	}()

	transport := dist.New(dist.Config{
		Cookie:   c.Cookie,
		TickTime: tickTime,
		Names:    &dist.EPMD{Port: c.EPMDPort, Retry: 100 * time.Millisecond},
	})
	logger := slog.New(sysmon.KeepLog(slog.NewTextHandler(os.Stderr, nil)))
	parts := []any{
		mapreduce.Coordinator,
		service.With(banyan.WithTransport(transport), banyan.WithLogger(logger)),
		service.Signals(syscall.SIGTERM),
	}
	for _, option := range mapreduce.Options(c.Job) {
		parts = append(parts, option)
	}
	flags := c.flags()
	if c.HTTP != "" {
		flags = append(flags, "-http", c.HTTP)
		parts = append(parts, service.HTTP(serveMetrics))
	}
	if c.Sick {
		parts = append(parts, service.Start(func(_ context.Context, s *service.Service) error {
			return sick.Fall(ctx, s.Node, c.Cure)
		}))
	}
	parts = append(parts, service.Start(func(context.Context, *service.Service) error {
		_, err := fmt.Println("started") // see startNotice
		return err
	}))
	return service.Run(ctx, "banyan demo", flags, parts...)
}

func (c nodeConfig) flags() []string {
	var founders []string
	for i := range c.Job.Nodes {
		founders = append(founders, string(nodeName(i)))
	}
	return []string{
		"-node", string(c.Name),
		"-nodes", strings.Join(founders, ","),
		"-meet", filepath.Join(c.Job.OutDir, "nodes"),
		"-data", filepath.Join(c.Job.OutDir, "db"),
		"-drain", "0",
	}
}

func serveMetrics(s *service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/metrics", metrics.Handler(s.Node, metrics.Options{}))
	return mux
}
