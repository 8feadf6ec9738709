// SPDX-License-Identifier: Apache-2.0

//go:build linux

package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
	"github.com/banyan-go/banyan/place"
)

// The first frontNodes get the requests. The fault "grow" adds nodes up to grownNodes.
const frontNodes, grownNodes, maxNodes = 3, 7, 20

// Config describes a run. The flags of ./run explain its fields.
type Config struct {
	Store            string
	Faults           []string
	Duration         time.Duration
	Seed             uint64
	Nodes, Failovers int
	Clients, Rate    int
	Idle             bool
}

// NeedsFirewall reports whether Run must be called in a process of firewall.RunIsolated, after firewall.SetUp.
func (c Config) NeedsFirewall() bool {
	return slices.ContainsFunc(c.Faults, func(name string) bool { return faults[name].network })
}

func (c Config) validate() error {
	for _, name := range c.Faults {
		if f, ok := faults[name]; !ok || !f.appliesTo(c.Store) {
			return fmt.Errorf("invalid fault %q for the store %q: see -help", name, c.Store)
		}
	}
	switch {
	case c.Store != "embedded" && !slices.Contains(sqlStores, c.Store), c.Idle && c.Store != "postgres":
		return fmt.Errorf("invalid store %q: see -help", c.Store)
	case len(c.Faults) == 0, c.Nodes < frontNodes, c.Nodes > maxNodes, c.Clients < 0, c.Rate < 0:
		return errors.New("invalid -faults, -nodes, -clients or -rate: see -help")
	}
	return nil
}

// driver is the state of one run. Only the goroutine of Run changes it.
type driver struct {
	*harness.Cluster
	store
	ctx          context.Context
	config       Config
	workload     Workload
	setup        Setup
	client       *Client // for requests that are not part of a load
	providerPort int
	splits       int // how often the shards were doubled
}

// Run builds and starts the program of a workload, injects the faults under load, and audits the result.
func Run(ctx context.Context, w Workload, config Config) (err error) {
	if err := config.validate(); err != nil {
		return err
	}
	g, err := harness.NewGroup("soak")
	if err != nil {
		return err
	}
	defer func() {
		g.Keep = err != nil
		if g.Keep {
			err = fmt.Errorf("%w\nseed %d; logs and data are in %s", err, config.Seed, g.Dir)
		}
		err = errors.Join(err, g.Close())
	}()
	d := &driver{ctx: ctx, config: config, workload: w}
	cookie := fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64())
	d.Cluster, err = g.NewCluster(harness.Cmd(filepath.Join(g.Dir, "node")), config.Nodes, cookie)
	if err != nil {
		return err
	}
	d.Seeds = frontNodes
	d.client = NewClient(10*time.Second, d.Nodes[:frontNodes]...)

	d.setup, err = w.Setup(ctx, d.Cluster)
	if err != nil {
		return err
	}
	if d.setup.Close != nil {
		defer d.setup.Close()
	}
	if err := d.build(); err != nil {
		return err
	}
	provider := httptest.NewServer(cmp.Or(d.setup.Provider, http.NotFoundHandler()))
	defer provider.Close()
	d.providerPort = provider.Listener.Addr().(*net.TCPAddr).Port
	d.Command = d.Command.WithEnv(ProviderVariable + "=" + provider.URL).WithEnv(d.setup.Env...)
	d.Command.Consume = d.setup.Consume

	if config.Store != "embedded" {
		site, err := sqlserver.NewSite()
		if err != nil {
			return err
		}
		defer site.Close()
		if err := d.startServers(site, config.Store); err != nil {
			return err
		}
		d.Command = d.Command.WithEnv("BANYAN_POSTGRES=" + sqlserver.URL("postgres", d.ports...))
	}
	defer g.KillAll() // before the servers stop
	return d.runPhases()
}

// sqlModule builds the nodes for every store but the embedded one.
const sqlModule = "contrib/postgres"

// DownloadModules fetches the modules that Run builds from. Call it before firewall.RunIsolated, whose network cannot
// reach a module proxy.
func DownloadModules(ctx context.Context) error {
	root, err := harness.ModuleRoot()
	if err != nil {
		return err
	}
	for _, dir := range []string{root, filepath.Join(root, sqlModule)} {
		if _, err := harness.Cmd("go", "-C", dir, "mod", "download").Run(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (d *driver) build() error {
	module, args := ".", d.setup.Build
	if d.config.Store != "embedded" {
		module, args = sqlModule, d.setup.BuildSQL
	}
	if args == nil {
		return fmt.Errorf("the workload does not run on the store %q", d.config.Store)
	}
	root, err := harness.ModuleRoot()
	if err != nil {
		return err
	}
	args = append([]string{"build", "-C", filepath.Join(root, module), "-o", d.Command.Args[0]}, args...)
	_, err = harness.Cmd("go", args...).Run(d.ctx)
	if err == nil && slices.Contains(d.config.Faults, "reshard") {
		_, err = harness.Cmd("go", "build", "-C", root, "-o", d.Dir, "./cmd/banyan").Run(d.ctx)
	}
	return err
}

func (d *driver) runPhases() error {
	if err := d.heal(); err != nil {
		return err
	}
	log.Printf("started seed=%d dir=%s", d.config.Seed, d.Dir)
	var problems Problems // the audit is still of interest after these
	if d.config.Idle {
		problems.Add(d.reportIdle(d.ctx, len(d.Nodes)))
	}
	for i := 0; d.setup.Seamless && i < d.config.Failovers; i++ {
		problems.Add(d.failOver(i % frontNodes))
		if err := d.heal(); err != nil {
			return errors.Join(err, problems.Err())
		}
	}
	if err := d.injectFaults(); err != nil {
		return errors.Join(err, problems.Err())
	}
	if d.splits > 0 {
		problems.Add(d.Await(d.ctx, "the splits", func(context.Context) error { return d.awaitShards(time.Minute) }))
	}
	problems.Add(d.workload.Audit(d.ctx, d.client))
	if d.setup.Kinds != nil {
		problems.Add(d.checkDeadLetters())
	}
	return errors.Join(problems.Err(), d.checkUsed(), d.Crashed(), d.ctx.Err())
}

func (d *driver) startLoad(c *Client) *Load {
	pace := d.setup.Pace
	pace.Clients = cmp.Or(d.config.Clients, pace.Clients)
	pace.Rate = cmp.Or(d.config.Rate, pace.Rate)
	return Start(d.ctx, pace, func(int) error { return d.workload.Operate(d.ctx, c) })
}

// failOver kills a node, and fails if a client of another node has to retry.
func (d *driver) failOver(victim int) error {
	c := NewClient(30*time.Second, d.Nodes[(victim+1)%frontNodes], d.Nodes[(victim+2)%frontNodes])
	defer c.HTTP.CloseIdleConnections()
	c.Failover = true
	l := d.startLoad(c)
	Sleep(d.ctx, 2*time.Second)
	d.Nodes[victim].Kill()
	Sleep(d.ctx, 3*time.Second)
	l.Stop()
	r := l.Since(0)
	log.Printf("failover killed=%s: %v", d.Nodes[victim].Name, r)
	if err := errors.Join(r.Err, c.retries.Err()); err != nil {
		return fmt.Errorf("failover from %s: %w", d.Nodes[victim].Name, err)
	}
	return nil
}

// injectFaults injects one fault at a time, in shuffled rounds. It always finishes the first round.
func (d *driver) injectFaults() (err error) {
	round := slices.Clone(d.config.Faults)
	c := NewClient(2*time.Second, d.Nodes[:frontNodes]...) // short, so that a retry overlaps a running attempt
	c.Graceful = !slices.ContainsFunc(round, func(name string) bool { return !faults[name].graceful })
	l := d.startLoad(c)
	defer func() {
		l.Stop()
		r := l.Since(0)
		log.Printf("faults done retries=%d: %v", c.retries.count, r)
		err = errors.Join(err, r.Err)
	}()
	random := rand.New(rand.NewPCG(d.config.Seed, 0))
	for i := 0; i < len(round) || l.Elapsed() < d.config.Duration; i++ {
		if i%len(round) == 0 {
			random.Shuffle(len(round), func(a, b int) { round[a], round[b] = round[b], round[a] })
		}
		name, victim := round[i%len(round)], random.IntN(len(d.Nodes))
		// From 125 ms to 16 s: both shorter and longer than failure detection and leases take.
		length := min(125*time.Millisecond<<random.IntN(8), max(d.config.Duration/4, 4*time.Second))
		quiet := l.Elapsed()
		Sleep(d.ctx, time.Duration(500+random.IntN(2500))*time.Millisecond)
		log.Printf("%s node=%s for=%v; before it: %v", name, d.Nodes[victim].Name, length, l.Since(quiet))
		// Crashed comes first, because a drain would make an earlier exit look expected.
		if err := errors.Join(d.Crashed(), faults[name].inject(d, victim)); err != nil {
			return fmt.Errorf("inject %s: %w", name, err)
		}
		Sleep(d.ctx, length)
		if err := d.heal(); err != nil {
			return fmt.Errorf("recover from %s: %w", name, err)
		}
	}
	return nil
}

// connect starts a node and waits until it has a connection to the first node. The caller stops it.
//
// A partition also separates a node from the port mapper of its own host. The node may be ready before it has
// registered again, which it attempts every dist.EPMD.Retry.
func (d *driver) connect() (*banyan.Node, error) {
	node, err := banyan.Start("audit@127.0.0.1", banyan.WithTransport(dist.New(dist.Config{
		CookieFile: d.CookieFile, Listen: "127.0.0.1:0",
		Names: &dist.EPMD{Port: d.EPMDPort, Listen: "127.0.0.1"},
	})))
	if err != nil {
		return nil, err
	}
	err = d.Await(d.ctx, "a connection to the first node", func(ctx context.Context) error {
		return node.Connect(ctx, banyan.Atom(d.Nodes[0].Name))
	})
	if err != nil {
		return nil, errors.Join(err, node.Stop(context.Background()))
	}
	return node, nil
}

func (d *driver) checkDeadLetters() error {
	node, err := d.connect()
	if err != nil {
		return err
	}
	defer func() { _ = node.Stop(context.Background()) }()
	var problems Problems
	for letter, err := range place.At(banyan.Atom(d.Nodes[0].Name)).DeadLetters(node.Context(d.ctx)) {
		if err == nil {
			err = fmt.Errorf("dead letter: %+v", letter)
		}
		problems.Add(err)
	}
	return problems.Err()
}
