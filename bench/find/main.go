// SPDX-License-Identifier: Apache-2.0

// Command find measures Watch with many watchers, and the first page of Keys and of an index. See ../README.md.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type wallet struct {
	Cents int64
	Owner string
}

var (
	byCents = place.Index("cents", func(w *wallet) (int64, bool) { return w.Cents, true })
	wallets = place.Entities("wallet", func(context.Context, *banyan.Self) (*wallet, error) { return &wallet{}, nil },
		place.Transactional(), byCents)
)

type deposit struct {
	Cents int64
	Exit  bool
}

func (m deposit) Call(w *wallet, self *banyan.Self) (int64, error) {
	w.Cents, w.Owner = w.Cents+m.Cents, place.Key(self)
	if m.Exit {
		self.Stop(banyan.ErrNormal)
	}
	return w.Cents, nil
}

func main() {
	watchers := flag.Int("watchers", 10_000, "number of watchers; 0 skips this part")
	writers := flag.Int("writers", 16, "number of concurrent writers to the watched key")
	keys := flag.Int("keys", 1_000_000, "number of keys, compared with a tenth of it; 0 skips this part")
	observer := flag.String("observer", "", "keep the keys, and serve the observer at this `address` until interrupted")
	profile := flag.String("cpuprofile", "", "write a CPU profile to `file`")
	flag.Parse()
	if *profile != "" {
		f, err := os.Create(*profile)
		if err := errors.Join(err, pprof.StartCPUProfile(f)); err != nil {
			log.Fatal(err)
		}
		defer pprof.StopCPUProfile()
	}
	banyan.RegisterCall[deposit]("%deposit")
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})))
	var err error
	if *watchers > 0 {
		err = withNodes(3, nil, func(nodes []context.Context) error { return measureWatch(nodes, *watchers, *writers) })
	}
	if *keys > 0 && err == nil {
		err = withNodes(1, []string{"-observer", *observer}, func(nodes []context.Context) error {
			err := measurePages(nodes[0], *keys)
			if err == nil && *observer != "" {
				<-nodes[0].Done()
			}
			return err
		})
	}
	if err != nil {
		log.Fatal(err)
	}
}

// withNodes runs a service with so many nodes in this process, over TCP and with databases on disk.
func withNodes(n int, args []string, f func(nodes []context.Context) error) error {
	dir, err := os.MkdirTemp("", "bench-find")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	cookie := filepath.Join(dir, "cookie")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	epmd := fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
	if err := errors.Join(l.Close(), os.WriteFile(cookie, []byte(rand.Text()), 0o600)); err != nil {
		return err
	}
	var names []string
	for i := range n {
		names = append(names, fmt.Sprintf("find%d@127.0.0.1", i))
	}
	ctx, stop := context.WithCancelCause(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop(nil)
	started := make(chan context.Context, n)
	for _, name := range names {
		args := append([]string{"-node", name, "-nodes", strings.Join(names, ","), "-data", dir, "-meet", dir + "/meet",
			"-cookie-file", cookie, "-epmd", epmd, "-drain", "0"}, args...)
		running.Go(func() {
			stop(service.Run(ctx, "find", args, wallets, service.Start(func(_ context.Context, s *service.Service) error {
				started <- s.Node.Context(ctx)
				return nil
			})))
		})
	}
	var nodes []context.Context
	for range n {
		select {
		case node := <-started:
			nodes = append(nodes, node)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	time.Sleep(3 * time.Second) // shards are placed
	return f(nodes)
}

func quantile[T float64 | time.Duration](values []T, q float64) T {
	slices.Sort(values)
	return values[int(float64(len(values)-1)*q)]
}
