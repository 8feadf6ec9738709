// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/place"
)

var names = []banyan.Atom{"place1@127.0.0.1", "place2@127.0.0.1", "place3@127.0.0.1"}

// counter is the state of each singleton.
type counter struct {
	N     int
	where banyan.Atom `place:"-"`
	token uint64      `place:"-"`
}

// add changes the state, unless N is 0.
type add struct{ N int }

type answer struct {
	Where banyan.Atom
	Token uint64
}

func (m add) Call(c *counter, _ *banyan.Self) (answer, error) {
	c.N += m.N
	return answer{c.where, c.token}, nil
}

// Idempotent: what was on its way to a lost node is sent again.
func (add) Idempotent() bool { return true }

// observer is what a node's callers have seen.
type observer struct {
	mu       sync.Mutex
	lost     banyan.Atom
	back     []int64 // of each singleton, when another node than lost answered first, in microseconds; 0: not yet
	longest  []time.Duration
	failed   int
	overlaps int
	said     string // of a failure
}

// watch begins a round in which a node is lost.
type watch struct{ Lost banyan.Atom }

func (m watch) Call(o *observer, _ *banyan.Self) (bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lost = m.Lost
	o.failed = 0
	o.overlaps = 0
	o.said = ""
	clear(o.back)
	clear(o.longest)
	return true, nil
}

type seen struct {
	Back             []int64
	Longest          []int64 // call to each singleton, in microseconds
	Failed, Overlaps int
	Said             string
}

type report struct{}

func (report) Call(o *observer, _ *banyan.Self) (s seen, _ error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s = seen{Back: append(s.Back, o.back...), Failed: o.failed, Overlaps: o.overlaps, Said: o.said}
	for _, d := range o.longest {
		s.Longest = append(s.Longest, d.Microseconds())
	}
	return s, nil
}

func init() {
	banyan.RegisterCall[add]("bench_add")
	banyan.RegisterType[answer]("bench_answer")
	banyan.RegisterCall[watch]("bench_watch")
	banyan.RegisterCall[report]("bench_report")
	banyan.RegisterType[seen]("bench_seen")
}

func singletons(n int, opts ...place.Option) (list []*place.Single[*counter]) {
	for i := range n {
		list = append(list, place.Singleton(fmt.Sprint("s", i), newCounter, opts...))
	}
	return list
}

func newCounter(_ context.Context, self *banyan.Self) (*counter, error) {
	return &counter{where: self.Node().Name(), token: place.Token(self).Value()}, nil
}

func placed(list []*place.Single[*counter]) (all []place.Placed) {
	for _, s := range list {
		all = append(all, s)
	}
	return all
}

func start(name banyan.Atom, epmd int) (*banyan.Node, error) {
	log := slog.DiscardHandler
	if os.Getenv("BENCH_LOG") != "" {
		log = slog.NewTextHandler(os.Stderr, nil).WithAttrs([]slog.Attr{slog.String("node", string(name))})
	}
	return banyan.Start(string(name), banyan.WithLogger(slog.New(log)), banyan.WithTransport(dist.New(dist.Config{
		Cookie: "bench", Listen: "127.0.0.1:0", Names: &dist.EPMD{Port: epmd, Listen: "127.0.0.1"}})))
}

// join makes a node a member of the cluster and of the database, and lets it take part in the placement.
func join(node *banyan.Node, dir string, all ...place.Placed) (*cluster.Cluster, *db.DB, *place.Placer, error) {
	ctx := node.Context(context.Background())
	c, err := cluster.Start(ctx, node, cluster.Config{Secret: "bench", Listen: "127.0.0.1:0",
		Discovery: []cluster.Discovery{discover.Dir(dir)}, JoinTime: 2 * time.Second})
	if err != nil {
		return nil, nil, nil, err
	}
	d, err := db.Start(ctx, node, db.Options{Dir: filepath.Join(dir, string(node.Name())), Expect: names})
	if err != nil {
		return nil, nil, nil, err
	}
	p, err := place.Start(ctx, c, d, all...)
	return c, d, p, err
}

// take is one node, in a process of its own, until it is killed or told to end. seat is its name, the port of epmd, and
// a directory.
func take(seat string, count int) error {
	args := strings.Split(seat, " ")
	epmd, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	node, err := start(banyan.Atom(args[0]), epmd)
	if err != nil {
		return err
	}
	list := singletons(count, place.Saved())
	c, d, p, err := join(node, args[2], placed(list)...)
	if err != nil {
		return err
	}
	o := &observer{back: make([]int64, count), longest: make([]time.Duration, count)}
	if _, err := banyan.SpawnState(node, o, banyan.Name("observer")); err != nil {
		return err
	}
	var over atomic.Bool
	var callers sync.WaitGroup
	for i, s := range list {
		callers.Go(func() { o.call(node, i, s, &over) })
	}
	fmt.Println("up")
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	go func() { // the driver has ended
		for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		}
		os.Exit(0)
	}()
	<-signals
	ctx, cancel := context.WithTimeout(node.Context(context.Background()), 20*time.Second)
	defer cancel()
	err = c.Quiesce(ctx) // its callers go on: a service has requests of its own until it ends
	over.Store(true)
	callers.Wait()
	if err != nil {
		fmt.Fprintln(os.Stderr, args[0], err)
	}
	if err := c.Drain(ctx); err != nil {
		fmt.Fprintln(os.Stderr, args[0], err)
	}
	p.Close()
	if err := d.Close(); err != nil {
		return err
	}
	return node.Stop(ctx)
}

// call asks a singleton about 50 times a second; one call of ten changes its state.
func (o *observer) call(node *banyan.Node, i int, s *place.Single[*counter], over *atomic.Bool) {
	ctx := node.Context(context.Background())
	newest := uint64(0)
	for n := 0; !over.Load(); n++ {
		change := 0
		if n%10 == 0 {
			change = 1
		}
		began := time.Now()
		r, err := banyan.Call(ctx, s, add{change}, banyan.Timeout(10*time.Second))
		now := time.Now()
		o.mu.Lock()
		switch {
		case err != nil:
			o.failed++
			o.said = fmt.Sprintf("%s from %s after %v: %v", s.Name(), node.Name(), now.Sub(began), err)
		case r.Token < newest:
			o.overlaps++
		default:
			newest = r.Token
			if r.Where != o.lost && o.back[i] == 0 {
				o.back[i] = now.UnixMicro()
			}
			o.longest[i] = max(o.longest[i], now.Sub(began))
		}
		o.mu.Unlock()
		time.Sleep(20 * time.Millisecond)
	}
}
