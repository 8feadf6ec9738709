// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/exposed"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/memory"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/internal/setting"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/rpc"
	"github.com/banyan-go/banyan/service/internal/admission"
	"github.com/banyan-go/banyan/service/internal/alarms"
	"github.com/banyan-go/banyan/service/internal/gateway"
)

// Service is a running node and its components. It is complete by the time the functions of [HTTP] and [Start] are
// called. Placer is still nil in the functions of [Provide] and [Before].
type Service struct {
	//lint:ignore U1000 friend.Of uses it
	grant
	Node    *banyan.Node     // the local node
	Cluster *cluster.Cluster // its cluster membership
	DB      *db.DB           // the database
	Placer  *place.Placer    // runs the node's entities and singletons
	// RPC serves erpc and rpc calls of Erlang nodes; register your own functions with it. It is nil without -erlang.
	RPC *rpc.Server

	admission    admission.Control
	connections  *httpserve.Connections // nil in package servicetest
	handlers     httpserve.Handlers     // of HTTP that have not returned
	tcpHandlers  httpserve.Handlers
	alarms       alarms.Set
	stats        servicehook.Stats
	ready        atomic.Bool
	waiting      atomic.Pointer[string] // what the start is waiting for
	routes       http.Handler           // of HTTP; set before ready
	ending       chan struct{}          // closed when the service is asked to stop
	streams      httpserve.Streams
	drainTime    time.Duration // of -drain
	queueTimeout time.Duration
	proxied      atomic.Bool // a request has come through the proxy of the manual

	probesOnce    sync.Once
	probesHandler http.Handler

	drainTimedOut atomic.Bool
	gateway       atomic.Pointer[gateway.Gateway] // nil without -erlang
}

// Option configures a service. Pass it to [Main], [Run] or [Open], together with the declarations.
type Option interface{ apply(*parts) }

type option func(*parts)

func (o option) apply(p *parts) { o(p) }

// parts are what a service is made of.
type parts struct {
	placed  []place.Placed
	setups  []setup
	http    func(*Service) http.Handler
	tcp     func(context.Context, net.Conn)
	start   []func(context.Context, *Service) error
	nodes   []banyan.Atom
	node    []banyan.Option
	signals []os.Signal

	exposing []any
	exposed  map[exposed.ID]exposed.Operation

	middleware func(*Service, http.Handler) http.Handler // of otel.Tracing, or nil
	driver     *external.Driver                          // of postgres.Backend, or nil

	backupStores backupStores
	check        checkFunc // of -check-state; nil for that of package place

	systemd     notifier
	ownsProgram bool            // Main: -log-format and -log-level apply to slog.Default too
	running     chan<- *Service // Open: receives the service when it is ready
}

// HTTP serves the handler that routes returns, at the address of the flag -http. routes is called once, when the node
// has started. The context of each request carries the node, so pass r.Context() to calls. The service itself handles
// /health/.
func HTTP(routes func(*Service) http.Handler) Option {
	return option(func(p *parts) { p.http = routes })
}

// Start calls f on each node when everything else has started, before the first request. An error from f stops the
// service. Processes that f starts have 5 s to stop: use [Before] for those that need longer.
func Start(f func(context.Context, *Service) error) Option {
	return option(func(p *parts) { p.start = append(p.start, f) })
}

// Running is a component that a [Before] function has started, such as an *app.Running.
type Running interface {
	// Done returns a channel that is closed when the component has exited.
	Done() <-chan struct{}
	// Wait blocks until the component has exited, and returns the cause. It returns nil after Stop.
	Wait() error
	// Stop stops the component and waits for it to exit.
	Stop(context.Context) error
}

// Before calls f on each node when the database is open, and before the node runs placed processes, so Service.Placer
// is still nil. Use it to open tables that they need, and to start processes that every node runs.
//
// f returns what it has started, or nil. If that exits on its own, the service stops with its error. Otherwise it is
// stopped after the placed processes. To run a supervision tree on each node:
//
//	service.Before(func(ctx context.Context, s *service.Service) (service.Running, error) {
//		return app.Start(ctx, s.Node, tree)
//	})
func Before(f func(context.Context, *Service) (Running, error)) Option {
	run := func(ctx context.Context, in *instance) error { return in.before(ctx, f) }
	return option(func(p *parts) { p.setups = append(p.setups, setup{run: run}) })
}

// With passes node options, such as [banyan.WithWorkers], to [banyan.Start]. If they include a transport, the service
// ignores -cookie-file, -other-cookie-file, -cookie-group, -port and -epmd. With -tls, it does not start unless that
// transport authenticates its peers by more than the cookie.
func With(opts ...banyan.Option) Option {
	return option(func(p *parts) { p.node = append(p.node, opts...) })
}

// Signals sets the signals that stop [Main] and [Run], in place of SIGTERM and Ctrl-C. With an empty list no signal is
// handled: cancel the context of Run instead.
func Signals(list ...os.Signal) Option { return option(func(p *parts) { p.signals = list }) }

// Nodes sets the default of the flag -nodes, which lists the nodes of the cluster.
func Nodes(names ...banyan.Atom) Option { return option(func(p *parts) { p.nodes = names }) }

// Main runs a service until it receives SIGTERM or Ctrl-C, and then exits the program. It reads its settings from the
// command line and the environment. parts are declarations, such as those of [place.Entities], [place.Jobs] and
// workflow.Define, and [Option] values.
//
// The exit status is 0 after a graceful shutdown, 1 after a failure, and 2 if the command line is invalid. To repair a
// damaged database file, Main restarts the program.
func Main(name string, parts ...any) {
	memory.KeepHeadroom()
	p := standalone()
	p.ownsProgram = true
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // losing the reader of the log must not kill the node
	err := launch(context.Background(), name, os.Args[1:], parts, p)
	if errors.Is(err, errRepair) {
		err = errors.Join(err, restartProgram())
	}
	os.Exit(status(err, os.Stderr))
}

func standalone() parts {
	return parts{signals: []os.Signal{os.Interrupt, syscall.SIGTERM}, systemd: systemd()}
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

// Run is like [Main], but reads its flags from args, also stops when ctx is done, and does not exit the program. list
// holds the declarations and options. Run returns when the node has drained and stopped. If the error wraps
// [db.ErrDamaged], the next run repairs the database from the other nodes.
func Run(ctx context.Context, name string, args []string, list ...any) error {
	return launch(ctx, name, args, list, standalone())
}

func launch(ctx context.Context, name string, args []string, list []any, p parts) error {
	if err := p.add(list); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	c := newConfig(name, p.nodes, os.Stderr)
	c.backupStores = p.backupStores
	if p.tcp != nil {
		c.addTCP()
	}
	if p.driver != nil {
		c.addDriver(p.driver)
	}
	err := c.read(args, os.LookupEnv)
	if err == nil && c.checkState == "" {
		err = errors.Join(setting.CheckVariables(os.Environ()), p.checkUnused(c, setting.Getenv))
	}
	if err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return err
		}
		return fmt.Errorf("%s: %w: %w", name, errUsage, err)
	}
	if c.print {
		err = p.printConfig(c, os.Stdout)
	} else {
		err = p.checkCrons(c)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if c.print {
		return nil
	}
	if c.checkState != "" {
		if err := p.checkState(ctx, c.backupSource(c.checkState), os.Stdout); err != nil {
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
func (p *parts) add(list []any) error {
	for _, x := range list {
		switch x := x.(type) {
		case place.Placed:
			p.placed = append(p.placed, x)
		case Option:
			x.apply(p)
		default:
			return fmt.Errorf("invalid argument of type %T: want a placed process or an Option", x)
		}
	}
	return p.expose()
}
