// SPDX-License-Identifier: Apache-2.0

package boot

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/boot/internal/lifecycle"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/memory"
	"github.com/banyan-go/banyan/internal/setting"
	"github.com/banyan-go/banyan/observer"
)

// Main starts a node that is configured by command-line flags, and calls run as the node's first process. It does
// not return. It defines the flags -node, -cluster, -cookie-file, -join, -gossip and -epmd in [flag.CommandLine],
// which it then parses; see [Config] for their meaning. It also defines -port, -tls, -observer and -admin-role, each
// unless the program already has a flag of that name.
//
// -observer is an address on which the node serves the pages of package observer. The node prints a link to them, which
// gives the role of -admin-role, by default viewer. The banyan command works without a flag.
//
// If run returns nil, its process stays alive, keeps its links and tables, and discards messages. On SIGTERM or
// Ctrl-C the node drains for up to 20 seconds, and the program exits with status 0. It exits with status 1 if the
// node cannot start, if run returns an error or panics, if a link stops the process (as when a linked supervisor
// gives up), or if a process is still running after the node has stopped.
//
// After the drain, Main stops the applications and supervision trees. Their children stop in order, each within
// its supervisor.Shutdown timeout; a second signal cuts that wait short. A child that is still starting is killed
// after 5 seconds. All other processes then share 5 seconds to stop. A database opened with db.Start hands over
// its votes during the drain, and is closed last.
func Main(run func(self *banyan.Self) error) {
	memory.KeepHeadroom()
	c, options := parseFlags(flag.CommandLine, os.Args[1:])
	if err := serve(c, options, run); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// mainOptions are the flags that have no field in Config.
type mainOptions struct {
	port     int           // for other nodes; 0 is any
	observer string        // its address; "" for none
	role     observer.Role // that the observer's link gives; 0 for the default
}

func parseFlags(flags *flag.FlagSet, args []string) (c Config, options mainOptions) {
	flags.StringVar(&c.Name, "node", "", "the node's `name`, or name@host for several machines (default: the program's name)")
	flags.StringVar(&c.Cluster, "cluster", "", "a `name` that all nodes share (default: the program's name)")
	flags.StringVar(&c.CookieFile, "cookie-file", "", "the `file` with the secret of all nodes (default ~/.erlang.cookie)")
	flags.StringVar(&c.Gossip, "gossip", "", "the listen `address` for nodes that join (default: port 7946)")
	flags.IntVar(&c.EPMDPort, "epmd", 0, "the `port` of the port mapper (default: ERL_EPMD_PORT, or 4369)")
	join := flags.String("join", "", "comma-separated `hosts` of nodes on other machines")
	if flags.Lookup("port") == nil {
		flags.IntVar(&options.port, "port", 0, "the `port` for connections from other nodes (default: any free one)")
	}
	if flags.Lookup("tls") == nil {
		flags.StringVar(&c.TLS, "tls", "", "encrypt connections between nodes: a `file` like Erlang's -ssl_dist_optfile")
	}
	if flags.Lookup("observer") == nil {
		flags.StringVar(&options.observer, "observer", "", "a listen `address` for the observer, such as 127.0.0.1:4040")
	}
	if flags.Lookup("admin-role") == nil {
		flags.Func("admin-role", "the `role` that the observer's link gives: viewer (default), inspector or operator", options.setRole)
	}
	_ = flags.Parse(args) // flag.CommandLine exits on an error
	c.Join = setting.Nodes(*join)
	return c, options
}

func (o *mainOptions) setRole(name string) (err error) {
	o.role, err = friend.Of[observer.Observer]().ParseRole(name)
	return err
}

func serve(c Config, options mainOptions, run func(*banyan.Self) error) error {
	members, err := c.startOn(context.Background(), options.port)
	if err != nil {
		return err
	}
	node := members.Node()
	if options.observer != "" {
		_, err := friend.Of[observer.Observer]().StartWithFlags(node, options.observer, observer.Options{Local: options.role})
		if err != nil { // otherwise it stops with the node
			err = fmt.Errorf("boot: -observer needs a free address such as 127.0.0.1:4040: %w", err)
			return errors.Join(err, lifecycle.Stop(node.Context(context.Background()), node))
		}
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	drained := members.DrainOn(context.Background(), lifecycle.DrainTime, os.Interrupt, syscall.SIGTERM)
	signaled, release := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer release()
	select {
	case err = <-lifecycle.Run(signaled, node, run):
	case <-drained.Done():
	}
	ctx, cancel := context.WithCancel(node.Context(context.Background()))
	defer cancel()
	go cancelAtSecond(ctx, cancel, signals)
	return errors.Join(err, lifecycle.Stop(ctx, node))
}

// cancelAtSecond calls cancel at the second signal. It returns when ctx is done.
func cancelAtSecond(ctx context.Context, cancel func(), signals <-chan os.Signal) {
	defer cancel()
	for range 2 {
		select {
		case <-signals:
		case <-ctx.Done():
		}
	}
}
