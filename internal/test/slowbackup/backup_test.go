// SPDX-License-Identifier: Apache-2.0

package slowbackup_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

type counter struct{ N int }

type add struct{}

func (add) Call(c *counter, _ *banyan.Self) (int, error) {
	c.N++
	return c.N, nil
}

func init() { banyan.RegisterCall[add]("%add") }

var counters = place.Entities("counter", func(context.Context, *banyan.Self) (*counter, error) { return &counter{}, nil },
	place.Transactional(), place.Shards(16))

func TestBackupsFinishOnSlowNetwork(t *testing.T) {
	for _, nodes := range []int{3, 9, 20} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			if nodes > 3 {
				needs.Time(t)
			}
			servicetest.RunService(t, nodes, func(c *servicetest.Cluster) { backUpUnderLoad(t, c, nodes) }, counters)
		})
	}
}

// TestBackupOutlastsSplits begins while a new cluster is still splitting its groups.
func TestBackupOutlastsSplits(t *testing.T) {
	needs.Time(t)
	const nodes = 9
	servicetest.RunService(t, nodes, func(c *servicetest.Cluster) {
		slowDown(c, nodes)
		for range 6 {
			var backup sync.WaitGroup
			backup.Go(func() {
				if err := c.Service(0).DB.Backup(c.On(0), io.Discard); err != nil {
					t.Error(err)
				}
			})
			medianWrite(c, nodes, 10*time.Second)
			backup.Wait()
		}
	}, counters)
}

// slowDown gives all nodes a round trip of 200 ms.
func slowDown(c *servicetest.Cluster, nodes int) {
	const oneWay = 100 * time.Millisecond
	for a := range nodes {
		for b := range nodes {
			if a != b {
				c.Sim.Delay(fmt.Sprintf("n%d@sim", a), fmt.Sprintf("n%d@sim", b), oneWay, oneWay)
			}
		}
	}
}

func backUpUnderLoad(t *testing.T, c *servicetest.Cluster, nodes int) {
	c.Pass(time.Minute) // splits would count toward the time of the backup
	slowDown(c, nodes)
	medianWrite(c, nodes, 10*time.Second) // starts the entities
	before, _ := medianWrite(c, nodes, 5*time.Second)

	const period = 20 * time.Second
	chain := friend.Of[db.DB]().NewBackupChain(c.Service(0).DB)
	for _, full := range []bool{true, false} {
		ctx, cancel := context.WithTimeout(c.On(0), period)
		var backup sync.WaitGroup
		var took time.Duration
		backup.Go(func() {
			began := time.Now()
			if err := chain.Next(ctx, full, func(write func(io.Writer) error) error { return write(io.Discard) }); err != nil {
				t.Errorf("full=%v: %v", full, err)
			}
			took = time.Since(began)
		})
		during, failed := medianWrite(c, nodes, period)
		backup.Wait()
		cancel()
		t.Logf("full=%v: took %v; the median write went from %v to %v", full, took, before, during)
		if during >= before*3/2 || failed > 0 {
			t.Errorf("full=%v: the median write went from %v to %v, and %d failed", full, before, during, failed)
		}
	}
}

// medianWrite makes four writes a second for a while.
func medianWrite(c *servicetest.Cluster, nodes int, period time.Duration) (median time.Duration, failed int) {
	const pause = 250 * time.Millisecond
	times := make([]time.Duration, period/pause)
	errs := make([]error, len(times))
	var writes sync.WaitGroup
	for i := range times {
		writes.Go(func() {
			began := time.Now()
			_, errs[i] = banyan.Call(c.On(i%nodes), counters.Of(strconv.Itoa(i%20)), add{})
			times[i] = time.Since(began)
		})
		c.Pass(pause)
	}
	writes.Wait()
	slices.Sort(times)
	return times[len(times)/2], len(slices.DeleteFunc(errs, func(err error) bool { return err == nil }))
}
