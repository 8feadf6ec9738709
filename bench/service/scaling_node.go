// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"net/http"
	"runtime"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/cpu"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/service"
)

// A worker is a stateless server, the target of a router.
type worker struct{}

var workers = pg.In[*worker](pg.Default, banyan.Atom("workers"))

// checksum is the call to a worker. The reply depends on the key, so that the client can detect that of another call.
type checksum struct{ Key string }

func (m checksum) Call(*worker, *banyan.Self) (int64, error) { return checksumOf(m.Key), nil }

func checksumOf(key string) int64 { return int64(crc32.ChecksumIEEE([]byte(key))) }

// startWorkers starts a worker for each thread of the node.
func startWorkers(ctx context.Context, s *service.Service) error {
	for range runtime.GOMAXPROCS(0) {
		ref, err := banyan.SpawnState(s.Node, &worker{})
		if err != nil {
			return err
		}
		if err := workers.Join(s.Node.Context(ctx), ref); err != nil {
			return err
		}
	}
	return nil
}

// nodePlacement is what a node holds. It changes when a group splits, or when a replica, a leader or a shard moves.
type nodePlacement struct {
	Members int // nodes whose workers it knows
	Shards  int
	Groups  string // its replicas, each with its leader, voters and learners
}

// addScalingRoutes adds what only the scaling benchmark requests.
func addScalingRoutes(mux *http.ServeMux, s *service.Service) {
	// A slow start would last for most of a row.
	router := route.New(s.Node, workers, route.SlowStart(-1))
	addOperations(mux, map[operation]counterFunc{
		opRouted: func(ctx context.Context, key string) (int64, error) {
			return banyan.Call(ctx, router, checksum{key})
		},
		opPairTransfer: func(ctx context.Context, key string) (int64, error) {
			return banyan.Call(ctx, counters.Of(key), transfer{To: partnerKey(key)})
		},
	})
	mux.HandleFunc("GET /placement", func(w http.ResponseWriter, r *http.Request) {
		p, err := readPlacement(r.Context(), s)
		service.Answer(w, p, err)
	})
	mux.HandleFunc("GET /cpu", func(w http.ResponseWriter, _ *http.Request) {
		used, _ := cpu.Used() // 0 where it is unknown
		service.Answer(w, used, nil)
	})
}

func readPlacement(ctx context.Context, s *service.Service) (nodePlacement, error) {
	status, err := db.At(s.Node.Name()).Status(ctx)
	if err != nil {
		return nodePlacement{}, err
	}
	var groups strings.Builder
	for _, g := range status.Groups {
		fmt.Fprintf(&groups, "%d:%d%v%v ", g.Group, g.Leader, g.Voters, g.Learners)
	}
	refs, err := workers.ResolveAll(ctx)
	if err != nil {
		return nodePlacement{}, err
	}
	members := map[banyan.Atom]bool{}
	for _, ref := range refs {
		members[ref.PID().Node] = true
	}
	shards := friend.Of[place.Placer]().Entities(s.Placer, ctx, 0)[0].Shards
	return nodePlacement{Members: len(members), Shards: shards, Groups: groups.String()}, nil
}
