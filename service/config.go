// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/servicehook"
)

// config is the command line and the environment.
type config struct {
	node, nodes, meet, gossip, data, http, observer, cookieFile, otherCookieFile, tls, restore string
	epmd                                                                                       int
	drain                                                                                      time.Duration
	print, cookieGroup, noSharedMemory                                                         bool

	zone                 string
	copies, transferRate int
	replaceAfter         time.Duration

	checkState string // the backup to check instead of running the service

	flags   *flag.FlagSet
	sources map[string]string // of settings that are not the default
}

// gossipPort is where nodes on different machines look for each other.
const gossipPort = "7946"

func newConfig(name string, nodes []banyan.Atom, out io.Writer) *config {
	c := &config{flags: flag.NewFlagSet(name, flag.ContinueOnError), sources: map[string]string{}}
	f := c.flags
	f.SetOutput(out)
	f.StringVar(&c.node, "node", name+"@127.0.0.1", "this node's `name`")
	var list []string
	for _, n := range nodes {
		list = append(list, string(n))
	}
	f.StringVar(&c.nodes, "nodes", strings.Join(list, ","), "the `names` of the nodes that create the database together, with commas; this one alone if it is not given")
	f.StringVar(&c.meet, "meet", "", "a `folder` in which nodes of one machine find each other")
	f.StringVar(&c.gossip, "gossip", "", "the `address` for gossip; port "+gossipPort+" of all addresses if nodes are on several machines")
	f.StringVar(&c.data, "data", name+"-data", "a `folder` for the node's part of the database")
	f.StringVar(&c.restore, "restore", "", "a `file` of \"banyan db backup\" that a new database begins with; one that has tables stays as it is")
	f.StringVar(&c.http, "http", "127.0.0.1:8080", "the `address` to answer HTTP at")
	f.StringVar(&c.observer, "observer", "", "an `address` for the observer, which shows the cluster; none without it")
	f.StringVar(&c.cookieFile, "cookie-file", "", "the `file` with the cluster's secret; Erlang's if it is not given")
	f.StringVar(&c.otherCookieFile, "other-cookie-file", "", "the `file` with a second secret that is accepted, while the secret is changed")
	f.BoolVar(&c.cookieGroup, "cookie-group", false, "the cookie's file may be readable by its group, as Kubernetes mounts secrets")
	f.StringVar(&c.tls, "tls", "", "encrypt links: the `file` of certificates, as for Erlang's -ssl_dist_optfile")
	f.BoolVar(&c.noSharedMemory, "no-shared-memory", false,
		"send large messages over TCP also to nodes of this machine")
	f.IntVar(&c.epmd, "epmd", 4369, "the `port` of the port mapper")
	f.DurationVar(&c.drain, "drain", 25*time.Second, "the `time` that the node may take to give away what it has; 0 if all nodes end at once")
	f.IntVar(&c.copies, "copies", servicehook.Copies, "on how many `nodes` the data is, as far as there are that many: 3, 5 or 7")
	f.StringVar(&c.zone, "zone", "", "the node's failure `domain`; replicas are spread over the zones")
	f.DurationVar(&c.replaceAfter, "replace-after", 5*time.Minute, "the `time` after which the replicas of an absent node are rebuilt elsewhere")
	f.IntVar(&c.transferRate, "transfer-rate", 64, "how many `MiB` per second this node sends to fill new replicas")
	f.BoolVar(&c.print, "print-config", false, "show the settings and where they come from, and end")
	f.StringVar(&c.checkState, "check-state", "",
		"list the states in a `file` of \"banyan db backup\" that this build could not start, and exit")
	f.VisitAll(func(f *flag.Flag) {
		if isSetting(f) {
			f.Usage += " [" + variable(f.Name) + "]"
		}
		switch f.Value.(flag.Getter).Get().(type) {
		case time.Duration:
			f.Value = explained{f.Value, "a time, like 25s"}
		case int:
			f.Value = explained{f.Value, "a whole number"}
		}
	})
	return c
}

// isSetting reports whether a flag configures the service. The others run a command instead, and have no variable.
func isSetting(f *flag.Flag) bool { return f.Name != "print-config" && f.Name != "check-state" }

// explained is a setting that says what it wants when it gets something else: package flag says "parse error".
type explained struct {
	flag.Value
	want string
}

func (e explained) Set(s string) error {
	if e.Value.Set(s) != nil {
		return errors.New("want " + e.want)
	}
	return nil
}

func (e explained) String() string {
	if e.Value == nil { // package flag asks an empty one
		return ""
	}
	return e.Value.String()
}

// variable is the environment variable of a flag.
func variable(name string) string {
	if name == "epmd" {
		return "BANYAN_EPMD_PORT" // as the command banyan has it
	}
	return "BANYAN_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// read takes the settings in: flags before variables.
func (c *config) read(args []string, lookup func(string) (string, bool)) error {
	if err := c.flags.Parse(args); err != nil {
		return err
	}
	if c.flags.NArg() > 0 {
		return fmt.Errorf("%q is no flag: settings look like -http 127.0.0.1:8080", c.flags.Arg(0))
	}
	c.flags.Visit(func(f *flag.Flag) { c.sources[f.Name] = "-" + f.Name })
	if c.sources["check-state"] != "" {
		switch {
		case c.checkState == "": // an unset shell variable must not start the service
			return errors.New("-check-state needs the name of a backup file")
		case c.print:
			return errors.New("-check-state and -print-config cannot be combined")
		}
		return nil // the check uses no settings
	}
	var errs []error
	c.flags.VisitAll(func(f *flag.Flag) {
		v, ok := lookup(variable(f.Name))
		if !ok || c.sources[f.Name] != "" || !isSetting(f) {
			return
		}
		c.sources[f.Name] = variable(f.Name)
		if err := c.flags.Set(f.Name, v); err != nil {
			if _, isBool := f.Value.(interface{ IsBoolFlag() bool }); isBool {
				err = errors.New("want true or false")
			}
			errs = append(errs, fmt.Errorf("%s=%q: %w", variable(f.Name), v, err))
		}
	})
	if len(errs) > 0 {
		return errors.Join(errs...) // the check would find faults that are only their consequence
	}
	return c.check()
}

func (c *config) check() error {
	var errs []error
	for _, n := range append(c.members(), banyan.Atom(c.node)) {
		if name, host, ok := strings.Cut(string(n), "@"); !ok || name == "" || host == "" {
			errs = append(errs, fmt.Errorf("%q is no node's name: it looks like shop@10.0.0.1", n))
		}
	}
	if !slices.Contains(c.members(), banyan.Atom(c.node)) && c.sources["node"] == "" {
		errs = append(errs, fmt.Errorf("-nodes does not name this node, %s: say which one it is by -node", c.node))
	}
	for _, a := range []struct{ flag, address string }{{"http", c.http}, {"observer", c.observer}, {"gossip", c.gossip}} {
		_, port, err := net.SplitHostPort(a.address)
		if err == nil {
			_, err = net.LookupPort("tcp", port)
		}
		if a.address != "" && err != nil {
			errs = append(errs, fmt.Errorf("-%s %q is no address: want host and port, like 127.0.0.1:8080, or :8080 for everybody", a.flag, a.address))
		}
	}
	if c.epmd < 0 || c.epmd > math.MaxUint16 {
		errs = append(errs, fmt.Errorf("-epmd %d is no port: they go up to %d", c.epmd, math.MaxUint16))
	}
	if c.copies != 3 && c.copies != 5 && c.copies != 7 {
		errs = append(errs, fmt.Errorf("invalid -copies %d: use 3, 5 or 7", c.copies))
	}
	if c.replaceAfter < 2*time.Second {
		errs = append(errs, fmt.Errorf("invalid -replace-after %v: use 2s or more", c.replaceAfter))
	}
	if c.transferRate < 1 || c.transferRate > 2000 {
		errs = append(errs, fmt.Errorf("invalid -transfer-rate %d: use 1 to 2000", c.transferRate))
	}
	if c.drain < 0 {
		errs = append(errs, fmt.Errorf("-drain %v: time does not run backwards: give 0 or more", c.drain))
	}
	return errors.Join(errs...)
}

// members are the nodes that create the database together.
func (c *config) members() (list []banyan.Atom) {
	for n := range strings.SplitSeq(c.nodes, ",") {
		if n = strings.TrimSpace(n); n != "" {
			list = append(list, banyan.Atom(n))
		}
	}
	if list == nil {
		list = []banyan.Atom{banyan.Atom(c.node)}
	}
	return list
}

// seeds are where the others gossip, if they are on machines of their own.
func (c *config) seeds() (list []string) {
	for _, n := range c.members() {
		if _, host, _ := strings.Cut(string(n), "@"); !loopback(host) && n != banyan.Atom(c.node) {
			list = append(list, net.JoinHostPort(host, gossipPort))
		}
	}
	return list
}

func loopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// show prints all settings as flags, with their sources.
func (c *config) show(out io.Writer) {
	c.flags.VisitAll(func(f *flag.Flag) {
		source := c.sources[f.Name]
		if source == "" {
			source = "default"
		}
		if isSetting(f) {
			fmt.Fprintf(out, "%-12s %-40q %s\n", f.Name, f.Value.String(), source)
		}
	})
}
