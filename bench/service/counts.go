// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"net/http"
	"runtime/metrics"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/service"
)

// counts is the work of all servers of a side. Unlike times, it is much the same on a busy machine. A count that a side
// does not report is 0.
type counts struct{ Syncs, Entries, Frames, Switches, Allocations float64 }

// plus returns c + factor × o.
func (c counts) plus(factor float64, o counts) counts {
	return counts{c.Syncs + factor*o.Syncs, c.Entries + factor*o.Entries, c.Frames + factor*o.Frames,
		c.Switches + factor*o.Switches, c.Allocations + factor*o.Allocations}
}

// addCountsRoute reports the counts of this process. d is nil unless it is a node.
func addCountsRoute(mux *http.ServeMux, d *db.DB) {
	mux.HandleFunc("GET /counts", func(w http.ResponseWriter, _ *http.Request) {
		var c counts
		if d != nil {
			raft := friend.Of[db.DB]().Counts(d)
			allocations := []metrics.Sample{{Name: "/gc/heap/allocs:objects"}, {Name: "/gc/heap/tiny/allocs:objects"}}
			metrics.Read(allocations)
			c = counts{Syncs: float64(raft.Syncs), Entries: float64(raft.Entries), Frames: float64(raft.Frames),
				Allocations: float64(allocations[0].Value.Uint64() + allocations[1].Value.Uint64())}
		}
		service.Answer(w, c, nil)
	})
}

// counts returns the work of the servers so far.
func (d *deployment) counts(ctx context.Context) (counts, error) {
	total := counts{Switches: float64(treeSwitches(d.pids()))}
	for _, addr := range d.addrs {
		var c counts
		body, err := control(ctx, http.MethodGet, addr, "/counts")
		if err == nil {
			err = json.Unmarshal(body, &c)
		}
		if err != nil {
			return total, err
		}
		total = total.plus(1, c)
	}
	return total, nil
}
