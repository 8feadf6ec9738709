// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/dist"
)

// bytesSent counts the bytes on all connections.
func (w *world) bytesSent() (sum uint64) {
	for _, m := range w.nodes {
		for _, l := range m.node.Transport().(*dist.Transport).Links() {
			sum += l.BytesOut
		}
	}
	return sum
}

// syncOn makes some nodes set all keys to a version, and returns the bytes that this has cost. Each node's load takes
// lag longer than that of the one before.
func (w *world) syncOn(names []string, version int, lag time.Duration) uint64 {
	all := map[string]job{}
	for i := range 20 {
		all[fmt.Sprint("k", i)] = job{Version: version, Tags: map[string]string{"a": strings.Repeat("x", 20_000), "b": ""}}
	}
	before := w.bytesSent()
	var syncs sync.WaitGroup
	for i, name := range names {
		syncs.Go(func() {
			err := w.jobs.Sync(w.on(name), func(context.Context) (map[string]job, error) {
				pass(time.Duration(i) * lag)
				return all, nil
			})
			if err != nil {
				w.t.Error(err)
			}
		})
	}
	syncs.Wait()
	pass(2 * time.Second)
	w.expectVersion("k0", version)
	return w.bytesSent() - before
}

func TestEqualSyncsSendTheirEditsOnce(t *testing.T) {
	const list = 20 * 20_000
	simulate(t, 1, five, func(w *world) {
		w.syncOn(five[4:], 0, 0) // an edit also has the old arguments
		one := w.syncOn(five[4:], 1, 0)
		for i, lag := range []time.Duration{0, 3 * time.Millisecond, 10 * time.Millisecond, time.Second} {
			if all := w.syncOn(five[1:], 2+i, lag); all > one+list/4 {
				t.Errorf("lag %v: one Sync costs %d bytes, and four cost %d", lag, one, all)
			}
		}
	})
}

func TestSyncSurvivesANodeThatGivesUpAfterReserving(t *testing.T) {
	simulate(t, 1, three, func(w *world) {
		load := loadOf(map[string]job{"k": {Version: 1}})
		w.sim.Delay("a@sim", "b@sim", 200*time.Millisecond, 200*time.Millisecond)
		ctx, cancel := context.WithTimeout(w.on("b@sim"), 300*time.Millisecond)
		defer cancel()
		var first sync.WaitGroup
		first.Go(func() { _ = w.jobs.Sync(ctx, load) }) // it times out, with or without an effect
		pass(250 * time.Millisecond)
		w.check(w.jobs.Sync(w.on("c@sim"), load))
		first.Wait()
		pass(2 * time.Second)
		w.expectVersion("k", 1)
	})
}
