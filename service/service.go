// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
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
	"github.com/banyan-go/banyan/dist/epmd"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/introspect/storage"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/sysmon"
)

// Service is a node with what Main has started on it. It is complete when the functions of HTTP and Start get their
// first call.
type Service struct {
	Node    *banyan.Node
	Cluster *cluster.Cluster
	DB      *db.DB
	Placer  *place.Placer

	admission admission
	ready     atomic.Bool
	routes    http.Handler  // of HTTP; set before ready
	ending    chan struct{} // closed when the service is told to end: see Events
}

// Option is what Main takes besides placed processes.
type Option interface{ apply(*parts) }

type option func(*parts)

func (o option) apply(p *parts) { o(p) }

// parts are what a service is made of.
type parts struct {
	placed  []place.Placed
	setups  []setup
	http    func(*Service) http.Handler
	start   []func(context.Context, *Service) error
	nodes   []banyan.Atom
	node    []banyan.Option
	signals []os.Signal
}

// HTTP has the service answer requests by the handler that routes makes. Their contexts are for calls: r.Context()
// knows the node. /health/ is the service's own.
func HTTP(routes func(*Service) http.Handler) Option {
	return option(func(p *parts) { p.http = routes })
}

// Start has f called when all runs, before the first request. An error ends the service.
func Start(f func(context.Context, *Service) error) Option {
	return option(func(p *parts) { p.start = append(p.start, f) })
}

// Running is what Before has started: an *app.Running is one.
type Running interface {
	Done() <-chan struct{}      // closed when it has ended
	Wait() error                // waits for that, and says why; nil after Stop
	Stop(context.Context) error // ends it, and waits
}

// Before has f called when the database is there, before this node gets placed processes: to open tables that they
// need, and to start what every node has. Placer is not there yet. If that ends by itself the service ends, with its
// error; else it is stopped when the placed processes have ended. f may give nil for it.
func Before(f func(context.Context, *Service) (Running, error)) Option {
	run := func(ctx context.Context, in *instance) error { return in.before(ctx, f) }
	return option(func(p *parts) { p.setups = append(p.setups, setup{run: run}) })
}

// With adds options of the node, as banyan.WithWorkers. With a transport of its own the service takes no notice of
// -cookie-file, -other-cookie-file, -cookie-group, -tls, -no-shared-memory and -epmd.
func With(opts ...banyan.Option) Option {
	return option(func(p *parts) { p.node = append(p.node, opts...) })
}

// Signals are those that tell the service to end, instead of SIGTERM and Ctrl-C's. If there are none only the context
// of Run does.
func Signals(list ...os.Signal) Option { return option(func(p *parts) { p.signals = list }) }

// Nodes are the names for -nodes if nobody gives others.
func Nodes(names ...banyan.Atom) Option { return option(func(p *parts) { p.nodes = names }) }

// Main runs a service until the program is told to end, and ends it. parts are placed processes (place.Singleton,
// place.Entities, place.Tree) and Options.
func Main(name string, parts ...any) { //lint:any place.Placed or Option
	os.Exit(status(Run(context.Background(), name, os.Args[1:], parts...), os.Stderr))
}

// errUsage: the command line or the environment is wrong.
var errUsage = errors.New("wrong usage")

func status(err error, out io.Writer) int {
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
		return 0
	case errors.Is(err, errUsage):
		fmt.Fprintln(out, err)
		return 2
	}
	fmt.Fprintln(out, err)
	return 1
}

// Run is Main with a context that ends the service, and the arguments of the command line. It returns when the node has
// drained and stopped.
func Run(ctx context.Context, name string, args []string, list ...any) error { //lint:any place.Placed or Option
	p := parts{signals: []os.Signal{os.Interrupt, syscall.SIGTERM}}
	if err := p.add(list); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	c := newConfig(name, p.nodes, os.Stderr)
	if err := c.read(args, os.LookupEnv); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return err
		}
		return fmt.Errorf("%s: %w: %w", name, errUsage, err)
	}
	if c.print {
		c.show(os.Stdout)
		return nil
	}
	if c.checkState != "" {
		if err := p.checkState(ctx, c.checkState, os.Stdout); err != nil {
			return fmt.Errorf("%s: -check-state %s: %w", name, c.checkState, err)
		}
		return nil
	}
	if err := p.run(ctx, name, c); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// add applies the arguments of Main.
func (p *parts) add(list []any) error { //lint:any place.Placed or Option
	for _, x := range list {
		switch x := x.(type) {
		case place.Placed:
			p.placed = append(p.placed, x)
		case Option:
			x.apply(p)
		default:
			return fmt.Errorf("a service is made of placed processes and Options, not of a %T", x)
		}
	}
	return nil
}

// run starts all parts in order, and ends them in the reverse one.
func (p *parts) run(ctx context.Context, name string, c *config) (err error) {
	end := func(f func() error) { err = errors.Join(err, f()) }
	for _, f := range []struct{ flag, dir string }{{"data", c.data}, {"meet", c.meet}} {
		if f.dir == "" {
			continue
		}
		if err := os.MkdirAll(f.dir, 0o700); err != nil {
			return fmt.Errorf("-%s needs a folder that this program may write to: %w", f.flag, err)
		}
	}
	_, host, _ := strings.Cut(c.node, "@")
	links := dist.Config{CookieFile: c.cookieFile, OtherCookieFile: c.otherCookieFile, CookieGroup: c.cookieGroup,
		NoSharedMemory: c.noSharedMemory}
	gossip := cluster.Config{Cluster: name, Listen: c.gossip, Version: build(), Zone: c.zone}
	listen := "0.0.0.0" // others come from other machines
	if loopback(host) {
		listen = "127.0.0.1"
	} else if gossip.Listen == "" {
		gossip.Listen = net.JoinHostPort(listen, gossipPort)
	}
	links.Listen, links.Names = net.JoinHostPort(listen, "0"), &dist.EPMD{Port: c.epmd, Listen: listen}
	if c.tls != "" {
		links.TLS = &dist.TLS{OptFile: c.tls}
	}
	if c.meet != "" {
		gossip.Discovery = append(gossip.Discovery, discover.Dir(c.meet))
	}
	if seeds := c.seeds(); len(seeds) > 0 {
		gossip.Discovery = append(gossip.Discovery, discover.Static(seeds...))
	}
	s := &Service{ending: make(chan struct{})}
	logger := slog.New(sysmon.KeepLog(slog.Default().Handler())) // for "banyan logs"
	options := append([]banyan.Option{banyan.WithTransport(dist.New(links)), banyan.WithLogger(logger)}, p.node...)
	if s.Node, err = banyan.Start(c.node, options...); err != nil {
		return inUse(err, "node")
	}
	defer dependencies.Delete(s.Node)
	defer end(func() error { return s.Node.Stop(context.Background()) })
	served, shutdown, err := p.serve(s, c.http)
	if err != nil {
		return err
	}
	shutdown = sync.OnceValue(shutdown)
	defer end(shutdown)
	if _, err := pg.Start(s.Node, pg.Default); err != nil {
		return err
	}
	monitor := sysmon.Start(s.Node) // ends with the node
	if s.Cluster, err = cluster.Start(ctx, s.Node, gossip); err != nil {
		return s.brokenOff(ctx, noMember(err))
	}
	ctx, over := s.life(ctx, c.drain, p.signals)
	defer over()
	data := db.Options{Dir: filepath.Join(c.data, c.node), Expect: c.members(), Copies: c.copies, Zone: c.zone,
		ReplaceAfter: c.replaceAfter, SnapshotBytes: c.transferRate << 20}
	if s.DB, err = db.Start(ctx, s.Node, data); err != nil {
		return s.brokenOff(ctx, err)
	}
	defer end(s.DB.Close)
	s.watchDisk(monitor)
	s.watchReplicas(monitor)
	s.watchConflicts(monitor)
	if c.restore != "" {
		if err := s.restore(ctx, c); err != nil {
			return s.brokenOff(ctx, err)
		}
	}
	in := p.newInstance(s)
	defer end(in.stop)
	if err := in.startProcesses(ctx); err != nil {
		return s.brokenOff(ctx, err)
	}
	s.watchOutbox(monitor)
	s.watchLoad(ctx, monitor)
	if c.observer != "" {
		o, err := observer.Start(s.Node, c.observer, observer.Options{Title: name, Storage: storage.New(s.Node)})
		if err != nil {
			return inUse(err, "observer")
		}
		defer end(o.Close)
	}
	if err := in.startServing(ctx); err != nil {
		return s.brokenOff(ctx, err)
	}
	s.Node.Logger().Info("the service runs", "service", name, "http", c.http)
	select {
	case <-ctx.Done():
		_ = shutdown() // before placed processes end; the deferred call gives its error
		return nil
	case <-s.decommissioned(ctx):
		s.Node.Logger().Info("node is decommissioned, exiting", "data", data.Dir)
		_ = shutdown() // likewise
		return nil
	case <-in.exited:
		return nil // Wait gives the error
	case err := <-served:
		return fmt.Errorf("http: %w", err)
	}
}

// inUse adds to an error which setting gives the name or address that cannot be had, and what to do if somebody else
// has it.
func inUse(err error, setting string) error {
	switch {
	case errors.Is(err, epmd.ErrNameTaken):
		return fmt.Errorf("%w: a node of this name runs on this machine already. End it, or give this one another name by -%s", err, setting)
	case setting == "node": // its errors name what they are about
		return err
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%w: another program has it. End that, or choose another address by -%s", err, setting)
	}
	return fmt.Errorf("-%s: %w", setting, err)
}

// noMember adds to why the node does not get into its cluster which setting is to blame.
func noMember(err error) error {
	var listen *net.OpError
	switch {
	case errors.Is(err, cluster.ErrSecret):
		return fmt.Errorf("all nodes of a cluster need the same cookie, and -cookie-file says where it is: %w", err)
	case errors.As(err, &listen) && listen.Op == "listen":
		return inUse(err, "gossip")
	}
	return err
}

// life gives a context that ends when the node has drained, since ctx has ended or a signal has come, and at once at a
// second signal. over ends it: signals are the program's again then.
func (s *Service) life(ctx context.Context, grace time.Duration, signals []os.Signal) (life context.Context, over func()) {
	life, over = context.WithCancel(s.Node.Context(context.WithoutCancel(ctx)))
	came := make(chan os.Signal, 2)
	if len(signals) > 0 { // Notify takes none for all
		signal.Notify(came, signals...)
	}
	go func() {
		defer over()
		defer signal.Stop(came)
		select {
		case <-life.Done():
			return
		case <-ctx.Done():
		case <-came:
		}
		close(s.ending)
		if s.ready.Load() { // nodes that stop together wait for each other, also without a drain
			dbHooks.SetStopping(s.DB, true)
		}
		if grace == 0 || !s.ready.Load() || s.alone() { // nobody is there to take what it has: that ends in order, with its state
			return
		}
		s.Node.Logger().Info("draining", "grace", grace)
		bound, cancel := context.WithTimeout(life, grace)
		defer cancel()
		go func() {
			select {
			case <-came:
				s.Node.Logger().Warn("a second signal: the node ends at once, and gives away nothing more")
				cancel()
			case <-bound.Done():
			}
		}()
		if err := s.Cluster.Drain(bound); err != nil {
			s.Node.Logger().Error("drained in part", "error", err)
		}
	}()
	return life, over
}

// alone reports whether no other node could take what this one has.
func (s *Service) alone() bool {
	for m := range s.Cluster.Members() {
		if m.Name != s.Node.Name() && m.Usable() {
			return false
		}
	}
	return true
}

// brokenOff is why a start has failed: nothing is wrong if the service was told to end meanwhile.
func (s *Service) brokenOff(ctx context.Context, err error) error {
	if ctx.Err() == nil {
		return err
	}
	s.Node.Logger().Info("the service was told to end before all ran", "error", err)
	return nil
}

// serve answers HTTP from the first moment on: until all runs, that it does not.
func (p *parts) serve(s *Service, addr string) (served chan error, shutdown func() error, err error) {
	if p.http == nil {
		return nil, func() error { return nil }, nil
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, nil, inUse(err, "http")
	}
	server := &http.Server{Handler: s.handler(), ReadHeaderTimeout: 10 * time.Second,
		BaseContext: func(net.Listener) context.Context { return s.requestContext(context.Background()) }}
	served = make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	return served, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if err := server.Shutdown(ctx); err != nil {
			return errors.Join(fmt.Errorf("http: requests were cut off: %w", err), server.Close())
		}
		return nil
	}, nil
}

// handler serves the health endpoints, and the routes once the service is ready.
func (s *Service) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/health/", health.Handler(s.Node, s.healthOptions()))
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if !s.ready.Load() {
			w.Header().Set("Retry-After", "1")
			Answer(w, nil, errStarting)
			return
		}
		if !s.admission.enter() {
			w.Header().Set("Retry-After", "1")
			Answer(w, nil, errOverloaded)
			return
		}
		defer s.admission.leave()
		s.routes.ServeHTTP(w, r)
	})
	return mux
}

func (s *Service) healthOptions() health.Options {
	return health.Options{Cluster: true, Storage: storage.New(s.Node), Checks: []func(context.Context) error{
		func(context.Context) error {
			if !s.ready.Load() {
				return errStarting
			}
			return dbHooks.CaughtUp(s.DB)
		}}}
}

// requestContext adds the node and the shutdown signal for Events to ctx.
func (s *Service) requestContext(ctx context.Context) context.Context {
	return context.WithValue(s.Node.Context(ctx), endingKey{}, s.ending)
}

// errStarting: the message was not delivered, and may be sent again.
var errStarting = fmt.Errorf("the service is starting: %w", banyan.ErrNotDelivered)

// Ready says why the service should get no work now; nil: it should.
func (s *Service) Ready(ctx context.Context) error {
	if !s.ready.Load() {
		return errStarting
	}
	why := health.Ready(s.Node.Context(ctx), s.Node, s.healthOptions())
	if len(why) > 0 {
		return errors.New(strings.Join(why, "; "))
	}
	return nil
}
