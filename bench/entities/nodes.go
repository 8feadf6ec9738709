// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/freeport"
	"github.com/banyan-go/banyan/place"
)

// site is some nodes of this process that talk over TCP.
type site struct {
	dir     string
	epmd    int
	names   []banyan.Atom
	nodes   []*banyan.Node
	members []*cluster.Cluster
	dbs     []*db.DB
	placers []*place.Placer
}

// open starts n nodes. The database expects all of them.
func open(n int, placed ...place.Placed) (*site, error) {
	epmd, err := freeport.Find()
	if err != nil {
		return nil, err
	}
	s := &site{epmd: epmd, nodes: make([]*banyan.Node, n), members: make([]*cluster.Cluster, n),
		dbs: make([]*db.DB, n), placers: make([]*place.Placer, n)}
	s.dir, err = os.MkdirTemp("", "banyan-entities")
	if err != nil {
		return nil, err
	}
	for i := range n {
		s.names = append(s.names, banyan.Atom(fmt.Sprintf("place%d@127.0.0.1", i+1)))
	}
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		errs[i] = s.node(i)
		if errs[i] == nil {
			wg.Go(func() { errs[i] = s.join(i, placed...) })
		}
	}
	wg.Wait()
	if n > 1 {
		time.Sleep(10 * time.Second) // until every group of the database has its voters
	}
	return s, errors.Join(errs...)
}

func (s *site) node(i int) (err error) {
	log := slog.DiscardHandler
	if os.Getenv("BENCH_LOG") != "" {
		log = slog.NewTextHandler(os.Stderr, nil).WithAttrs([]slog.Attr{slog.String("node", string(s.names[i]))})
	}
	s.nodes[i], err = banyan.Start(string(s.names[i]), banyan.WithLogger(slog.New(log)), banyan.WithMaxProcesses(2_000_000),
		banyan.WithTransport(dist.New(dist.Config{Cookie: "bench", Listen: "127.0.0.1:0", Names: &dist.EPMD{Port: s.epmd, Listen: "127.0.0.1"}})))
	return err
}

func (s *site) join(i int, placed ...place.Placed) (err error) {
	ctx := s.nodes[i].Context(context.Background())
	s.members[i], err = cluster.Start(ctx, s.nodes[i], cluster.Config{Secret: "bench", Listen: "127.0.0.1:0",
		Discovery: []cluster.Discovery{discover.Dir(s.dir)}, JoinTime: 2 * time.Second})
	if err != nil {
		return err
	}
	s.dbs[i], err = db.Start(ctx, s.nodes[i], db.Options{Dir: filepath.Join(s.dir, string(s.names[i])), Expect: s.names})
	if err != nil {
		return err
	}
	s.placers[i], err = place.Start(ctx, s.members[i], s.dbs[i], placed...)
	return err
}

func (s *site) close() {
	for i := range s.nodes {
		if s.placers[i] != nil {
			s.placers[i].Close()
			_ = s.dbs[i].Close() // the figures are there
			_ = s.nodes[i].Stop(context.Background())
		}
	}
	os.RemoveAll(s.dir)
}

func (s *site) ctx(i int) context.Context { return s.nodes[i].Context(context.Background()) }
