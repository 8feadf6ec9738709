// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"runtime/pprof"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/bench/internal/figures"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/freeport"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/supervisor"
)

// three are nodes of this process that talk over TCP.
type three struct {
	nodes   []*banyan.Node
	dbs     []*db.DB
	placers []*place.Placer
	dir     string
}

func startThree(all ...place.Placed) (*three, error) {
	epmd, err := freeport.Find()
	if err != nil {
		return nil, err
	}
	t := &three{dbs: make([]*db.DB, len(names)), placers: make([]*place.Placer, len(names))}
	t.dir, err = os.MkdirTemp("", "banyan-placement")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		n, err := start(name, epmd)
		if err != nil {
			return nil, err
		}
		t.nodes = append(t.nodes, n)
	}
	errs := make([]error, len(names))
	var wg sync.WaitGroup
	for i, n := range t.nodes {
		wg.Go(func() { _, t.dbs[i], t.placers[i], errs[i] = join(n, t.dir, all...) })
	}
	wg.Wait()
	time.Sleep(10 * time.Second) // until every group of the database has three voters
	return t, errors.Join(errs...)
}

func (t *three) close() {
	for i := range t.nodes {
		t.placers[i].Close()
		_ = t.dbs[i].Close() // the figures are there
		_ = t.nodes[i].Stop(context.Background())
	}
	os.RemoveAll(t.dir)
}

// compareCalls has one goroutine call a singleton, a child of a tree, and a plain server of the same kind, all on one
// node.
func compareCalls(rounds int) error {
	const calls = 20000
	list := singletons(1)
	tree := place.Tree("tree", supervisor.OneForOne, supervisor.Worker("child", newCounter))
	t, err := startThree(append(placed(list), tree)...)
	if err != nil {
		return err
	}
	defer t.close()
	ctx := t.nodes[0].Context(context.Background())
	for what, at := range map[string]int{"local": 0, "remote": 1} {
		//lint:ignore SA1019 Remote.Move would also measure the commit of an audit record
		if err := t.placers[0].Move(ctx, list[0].Name(), names[at]); err != nil {
			return err
		}
		if err := tree.Move(ctx, "child", names[at]); err != nil {
			return err
		}
		plain, err := banyan.SpawnState(t.nodes[at], &counter{}, banyan.Name("plain"))
		if err != nil {
			return err
		}
		if at > 0 {
			plain, err = banyan.At[*counter]("plain", names[at]).Resolve(ctx)
			if err != nil {
				return err
			}
		}
		time.Sleep(time.Second)
		measure := func(to banyan.Dest[*counter]) (float64, error) {
			began := time.Now()
			for range calls {
				if _, err := banyan.Call(ctx, to, add{}); err != nil {
					return 0, err
				}
			}
			return float64(time.Since(began).Nanoseconds()) / calls, nil
		}
		child := place.To[*counter](tree, "child")
		var a, b, c []float64
		for range rounds {
			x, e1 := measure(list[0])
			y, e2 := measure(plain)
			z, e3 := measure(child)
			if err := errors.Join(e1, e2, e3); err != nil {
				return err
			}
			a, b, c = append(a, x), append(b, y), append(c, z)
		}
		figures.Ratio("a "+what+" call to a child", c, b, "ns")
		figures.Ratio("a "+what+" call", a, b, "ns")
	}
	return nil
}

var profile string

// profileTo writes where the processor's time goes until stop is called, if that was asked for.
func profileTo(file string) (stop func(), err error) {
	if profile == "" {
		return func() {}, nil
	}
	f, err := os.Create(file)
	if err != nil {
		return nil, err
	}
	return pprof.StopCPUProfile, pprof.StartCPUProfile(f)
}

// cpuTime is what this process has used.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it knows itself
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// compareSaved has as many callers as there are singletons, each of one that is stored at every call, and then has them
// write one row each by themselves. Each caller is on the node that has its singleton.
func compareSaved(rounds int) error {
	const many, total = 256, 10000
	list := singletons(many, place.Saved())
	t, err := startThree(placed(list)...)
	if err != nil {
		return err
	}
	defer t.close()
	home := map[string]int{}
	for _, p := range t.placers[0].List() {
		home[p.Name] = slices.Index(names, p.Node)
	}
	tables := make([]*db.Table[int, []byte], len(names))
	for i, d := range t.dbs {
		tables[i], err = db.NewTable[int, []byte](context.Background(), d, "plain", db.Partitioned())
		if err != nil {
			return err
		}
	}
	measure := func(file string, do func(i int) error) (perSecond, cpu float64, _ error) {
		var next atomic.Int64
		stop, err := profileTo(file)
		if err != nil {
			return 0, 0, err
		}
		defer stop()
		used := cpuTime()
		errs := make([]error, many)
		var wg sync.WaitGroup
		began := time.Now()
		for i := range many {
			wg.Go(func() {
				for next.Add(1) <= total && errs[i] == nil {
					errs[i] = do(i)
				}
			})
		}
		wg.Wait()
		return total / time.Since(began).Seconds(), float64((cpuTime() - used).Microseconds()) / total, cmp.Or(errs...)
	}
	var a, b, cpuA, cpuB []float64
	value := make([]byte, 64) // about what a counter takes
	for range rounds {
		x, cpuX, e1 := measure(profile, func(i int) error {
			_, err := banyan.Call(t.nodes[home[list[i].Name()]].Context(context.Background()), list[i], add{1})
			return err
		})
		y, cpuY, e2 := measure(profile+".plain", func(i int) error {
			at := home[list[i].Name()]
			return t.dbs[at].Update(context.Background(), func(tx *db.Tx) error { return tables[at].Put(tx, i, value) })
		})
		if err := errors.Join(e1, e2); err != nil {
			return err
		}
		a = append(a, x)
		b = append(b, y)
		cpuA = append(cpuA, cpuX)
		cpuB = append(cpuB, cpuY)
	}
	figures.Ratio("calls that are stored", a, b, "/s")
	figures.Ratio("processor time of each", cpuA, cpuB, "µs")
	return nil
}
