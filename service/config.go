// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/listen"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/internal/setting"
	"github.com/banyan-go/banyan/service/internal/admission"
)

// config is the command line and the environment.
type config struct {
	tcp string // "" without the TCP option

	node, nodes, meet, gossip, data, http, observer, cookieFile, otherCookieFile, tls string
	epmd                                                                              int
	drain                                                                             time.Duration
	print, cookieGroup                                                                bool

	port                            int
	advertise, zone, roles, version string
	machine                         string
	noReplicas                      bool
	copies, transferRate            int
	replaceAfter, embeddedLease     time.Duration

	admin, adminAuth string
	adminRole        string
	limits           httpserve.Limits
	maxConnections   int
	queueTimeout     time.Duration
	stopTimeout      time.Duration

	logFormat, logLevel string
	level               slog.Level // parsed from logLevel
	stderr              io.Writer

	backupConfig

	driver   *external.Driver // nil: there is no -postgres
	postgres string
	lease    time.Duration

	erlang, erlangNodes string

	checkState string // the backup to check instead of running the service

	flags   *flag.FlagSet
	sources map[string]string // of settings that are not the default
}

const minLease = 1500 * time.Millisecond

func newConfig(name string, nodes []banyan.Atom, out io.Writer) *config {
	c := &config{flags: flag.NewFlagSet(name, flag.ContinueOnError), sources: map[string]string{}, stderr: out}
	f := c.flags
	f.SetOutput(out)
	var list []string
	for _, n := range nodes {
		list = append(list, string(n))
	}
	f.StringVar(&c.node, "node", name+"@127.0.0.1", "this node's `name`")
	f.StringVar(&c.nodes, "nodes", strings.Join(list, ","),
		"comma-separated `names` of the nodes that create the database; by default this node alone")
	f.StringVar(&c.meet, "meet", "", "a `directory` in which nodes on one machine find each other")
	f.StringVar(&c.gossip, "gossip", "", "the listen `address` for gossip; :"+listen.GossipPort+" unless the node's host is a loopback address")
	f.IntVar(&c.port, "port", 0, "a fixed `port` for connections between nodes; no port mapper runs then, unless -epmd is set")
	f.IntVar(&c.epmd, "epmd", 4369, "the `port` of the port mapper")
	f.StringVar(&c.advertise, "advertise", "", "the `host` at which other nodes reach this one; by default the host in -node")
	f.StringVar(&c.zone, "zone", "", "the node's failure `domain`; replicas are spread over the zones")
	f.StringVar(&c.machine, "machine", "", "the `name` of the machine that runs this node; replicas are spread over the machines")
	f.StringVar(&c.roles, "role", "", "comma-separated `roles` of this node, by which processes can be placed")
	f.StringVar(&c.version, "version", "", "the `version` that this node reports; by default its VCS revision")

	f.StringVar(&c.cookieFile, "cookie-file", "", "the `file` with the cluster's secret; by default ~/.erlang.cookie")
	f.StringVar(&c.otherCookieFile, "other-cookie-file", "", "the `file` with a second secret that is accepted during a rotation")
	f.BoolVar(&c.cookieGroup, "cookie-group", false, "allow the cookie and other credential files to be group-readable, as under Kubernetes and systemd")
	f.StringVar(&c.tls, "tls", "", "encrypt connections between nodes: a `file` like that of Erlang's -ssl_dist_optfile")

	f.StringVar(&c.data, "data", name+"-data", "the `directory` for the node's part of the database")
	f.BoolVar(&c.noReplicas, "no-replicas", false, "store no rows and do not vote, as a worker for jobs should")
	f.IntVar(&c.copies, "copies", servicehook.Copies, "the replication factor: how many `nodes` store each row (3, 5 or 7), at most the size of the cluster")
	f.DurationVar(&c.replaceAfter, "replace-after", 5*time.Minute, "the `time` after which the replicas of an absent node are rebuilt elsewhere")
	f.DurationVar(&c.embeddedLease, "lease", minLease, "the `time` for which a node may be silent before its work fails over")
	f.IntVar(&c.transferRate, "transfer-rate", 64, "how many `MiB` per second this node sends to fill new replicas")
	c.addBackupFlags()

	f.StringVar(&c.http, "http", "127.0.0.1:8080", "the listen `address` for requests")
	limits := httpserve.DefaultLimits()
	f.Int64Var(&c.limits.MaxBody, "http-max-body", limits.MaxBody, "the size limit of a request body in `bytes`; 0 for none")
	f.DurationVar(&c.limits.StallTimeout, "http-stall-timeout", limits.StallTimeout,
		"the `time` that a client may stall while it sends a request or reads a response; 0 for no limit")
	f.DurationVar(&c.limits.IdleTimeout, "http-idle-timeout", limits.IdleTimeout,
		"the `time` after which an idle connection is closed; 0 for never")
	f.DurationVar(&c.queueTimeout, "http-queue-timeout", admission.DefaultQueueTimeout,
		"the `time` that a request may wait while the node is short of CPU; 0 to refuse it at once")
	f.DurationVar(&c.stopTimeout, "http-stop-timeout", defaultStopTimeout, "the `time` over which streams are closed, and that requests get after the drain")
	f.IntVar(&c.maxConnections, "max-connections", 0,
		"the most `connections` of HTTP and TCP clients; by default the limit of open files, less a reserve")
	f.DurationVar(&c.drain, "drain", 25*time.Second, "the `time` that the node may take to hand over its work; 0 if all nodes stop at once")

	f.StringVar(&c.admin, "admin", "", "a listen `address` for metrics, health, pprof and the observer")
	f.StringVar(&c.adminAuth, "admin-auth", "", "a `file` with the users of -admin and -observer: NAME ROLE SECRET on each line")
	f.StringVar(&c.adminRole, "admin-role", "viewer",
		"the `role` that the observer's link gives without -admin-auth: viewer, inspector or operator")
	f.StringVar(&c.observer, "observer", "", "a listen `address` for the observer alone")
	f.StringVar(&c.logFormat, "log-format", "", "the `format` of the log, text or json; by default that of slog.Default")
	f.StringVar(&c.logLevel, "log-level", "", "the lowest `level` to log: debug, info, warn or error; by default info")

	c.addErlangFlags()

	f.BoolVar(&c.print, "print-config", false, "print the settings with their sources, and exit")
	f.StringVar(&c.checkState, "check-state", "",
		"list the states in a `file` of \"banyan db backup\" that this build could not start, and exit")
	f.VisitAll(func(f *flag.Flag) {
		if isSetting(f) {
			f.Usage += " [" + variable(f.Name) + "]"
		}
		switch f.Value.(flag.Getter).Get().(type) {
		case time.Duration:
			f.Value = explained{f.Value, "a time, like 25s"}
		case int, int64:
			f.Value = explained{f.Value, "a whole number"}
		}
	})
	return c
}

// isSetting reports whether a flag configures the service. The others run a command instead, and have no variable.
func isSetting(f *flag.Flag) bool { return f.Name != "print-config" && f.Name != "check-state" }

// mayBeEmpty reports whether the empty string is a value of a setting.
func mayBeEmpty(f *flag.Flag) bool {
	getter, ok := f.Value.(flag.Getter)
	if !ok || slices.Contains([]string{"node", "admin-role", "http", "tcp"}, f.Name) {
		return false
	}
	_, isText := getter.Get().(string)
	return isText
}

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

// swallowedVariable matches a value from a file of variables whose lines end in CR alone.
var swallowedVariable = regexp.MustCompile(`\r\w+=`)

// read takes the settings in: flags before variables.
func (c *config) read(args []string, lookup func(string) (string, bool)) error {
	if err := c.flags.Parse(setting.Args(args)); err != nil {
		return err
	}
	if c.flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q: settings are flags, such as -http 127.0.0.1:8080", c.flags.Arg(0))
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
		source := variable(f.Name)
		v, ok := lookup(source)
		if _, marked := lookup("\ufeff" + source); marked {
			errs = append(errs, fmt.Errorf("the name of %s begins with a byte order mark: "+
				"save the file of variables as UTF-8 without one", source))
		}
		if setting.Clean(v) == "" && f.Name == "epmd" {
			source = erlangEPMDPort
			v, ok = lookup(source)
		}
		v = setting.Clean(v)
		if v == "" && !mayBeEmpty(f) { // a container cannot unset a variable of its image
			return
		}
		if !ok || c.sources[f.Name] != "" || !isSetting(f) || setting.IsServiceURL(source, v) {
			return
		}
		c.sources[f.Name] = source
		if swallowedVariable.MatchString(v) {
			errs = append(errs, fmt.Errorf("%s contains the next line of its file: save the file with LF line endings", source))
			return
		}
		if err := c.flags.Set(f.Name, v); err != nil {
			if _, isBool := f.Value.(interface{ IsBoolFlag() bool }); isBool {
				err = errors.New("want true or false")
			}
			errs = append(errs, fmt.Errorf("%s=%q: %w", source, v, err))
		}
	})
	if len(errs) > 0 {
		return errors.Join(errs...) // the check would find faults that are only their consequence
	}
	return c.check()
}

func (c *config) check() error {
	var errs []error
	if own := setting.Nodes(c.node); len(own) > 1 {
		return fmt.Errorf("invalid -node %q: want one name@host; the list belongs in -nodes", c.node)
	} else if len(own) == 1 {
		c.node = own[0]
	}
	names := append(c.members(), banyan.Atom(c.node))
	slices.Sort(names)
	for _, n := range slices.Compact(names) {
		name, host, _ := strings.Cut(string(n), "@")
		if name == "" || host == "" || strings.ContainsAny(string(n), `/\[]`) || strings.Count(host, ":") == 1 ||
			strings.Contains(host, "@") || !utf8.ValidString(string(n)) {
			source := cmp.Or(c.sources["nodes"], "-nodes")
			if string(n) == c.node {
				source = cmp.Or(c.sources["node"], "-node")
			}
			errs = append(errs, fmt.Errorf("%s: invalid node name %q: want name@host without a port, such as shop@10.0.0.1 or shop@fd00::1",
				source, n))
		}
	}
	if !slices.Contains(c.members(), banyan.Atom(c.node)) && c.sources["node"] == "" && c.postgres == "" {
		errs = append(errs, fmt.Errorf("-nodes does not include this node, %s: set -node to one of its names", c.node))
	}
	for _, a := range []struct{ flag, address string }{{"http", c.http}, {"tcp", c.tcp}, {"observer", c.observer}, {"gossip", c.gossip},
		{"admin", c.admin}} {
		_, port, err := net.SplitHostPort(a.address)
		if err == nil {
			_, err = net.LookupPort("tcp", port)
		}
		if a.address != "" && err != nil {
			errs = append(errs, fmt.Errorf("invalid -%s %q: want host:port, such as 127.0.0.1:8080, or :8080 for all interfaces", a.flag, a.address))
		}
	}
	if c.epmd < 0 || c.epmd > math.MaxUint16 {
		errs = append(errs, fmt.Errorf("invalid -epmd %d: the highest port is %d", c.epmd, math.MaxUint16))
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
		errs = append(errs, fmt.Errorf("invalid -drain %v: use 0 or more", c.drain))
	}
	return errors.Join(append(append(errs, c.checkOperations()...), c.checkDriver(), c.checkErlang(), c.checkAdminRole())...)
}

// checkUnused refuses the settings of a part that the program lacks, and an empty address for one that it has.
func (p *parts) checkUnused(c *config, getenv func(string) string) error {
	var errs []error
	for _, s := range []struct {
		flag, option string
		present      bool
	}{
		{"postgres", "postgres.Backend() of the module contrib/postgres", p.driver != nil},
		{"postgres-lease", "postgres.Backend() of the module contrib/postgres", p.driver != nil},
		{"tcp", "service.TCP", p.tcp != nil},
	} {
		if !s.present && getenv(variable(s.flag)) != "" {
			errs = append(errs, fmt.Errorf("%s is set, but this program cannot use it: pass %s to service.Main, or unset it",
				variable(s.flag), s.option))
		}
	}
	// Package net would listen on all interfaces, at a random port.
	if p.http != nil && c.http == "" {
		errs = append(errs, errors.New("-http is empty: use host:port, such as 127.0.0.1:8080"))
	}
	if p.tcp != nil && c.tcp == "" {
		errs = append(errs, errors.New("-tcp is empty: use host:port, such as 127.0.0.1:9000"))
	}
	// With -admin, the node can be probed. The files of "banyan new" set both, also for a worker without routes.
	if p.http == nil && c.sources["http"] != "" && c.http != "" && c.admin == "" {
		errs = append(errs, fmt.Errorf("%s is set, but the service has no routes, and would not listen: "+
			"pass service.HTTP to service.Main, or use -admin for /health/ready and metrics", c.sources["http"]))
	}
	return errors.Join(errs...)
}

func (c *config) checkOperations() (errs []error) {
	require := func(ok bool, name, want string) {
		if !ok {
			errs = append(errs, fmt.Errorf("invalid -%s %q: use %s", name, c.flags.Lookup(name).Value, want))
		}
	}
	require(c.port >= 0 && c.port <= math.MaxUint16, "port", "1 to 65535")
	require(c.port != c.epmd || c.port == 0 || c.sources["epmd"] == "", "port", "a port other than that of -epmd")
	require(c.advertise == "" || validAdvertise(c.advertise), "advertise", "an IP address or a host name that other nodes can reach")
	require(c.logFormat == "" || c.logFormat == "text" || c.logFormat == "json", "log-format", "text or json")
	require(c.logLevel == "" || c.level.UnmarshalText([]byte(c.logLevel)) == nil, "log-level", "debug, info, warn or error")
	require(c.limits.MaxBody >= 0, "http-max-body", "0 or more")
	require(c.limits.StallTimeout >= 0, "http-stall-timeout", "0 or more")
	require(c.limits.IdleTimeout >= 0, "http-idle-timeout", "0 or more")
	require(c.embeddedLease >= minLease && c.embeddedLease <= time.Minute, "lease", "1.5s to 1m")
	require(c.embeddedLease == minLease || c.postgres == "", "lease", "-postgres-lease with -postgres")
	require(c.queueTimeout >= 0, "http-queue-timeout", "0 or more")
	require(c.maxConnections >= 0, "max-connections", "0 or more")
	require(c.stopTimeout >= 0, "http-stop-timeout", "0 or more")
	require(c.backupEvery >= time.Second, "backup-every", "1s or more")
	require(c.backupKeep >= 1, "backup-keep", "1 or more")
	errs = append(errs, c.checkBackups()...)
	if err := (cluster.Config{Zone: c.zone, Roles: commaList(c.roles), Version: c.version}).Validate(); err != nil {
		errs = append(errs, fmt.Errorf("invalid -zone, -role or -version: %w", err))
	}
	return errs
}

var hostName = regexp.MustCompile(`^[\w.-]+$`)

// validAdvertise accepts a host, with or without the port for gossip.
func validAdvertise(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host, port = address, "0"
	}
	_, err = strconv.ParseUint(port, 10, 16)
	ip := net.ParseIP(host)
	return err == nil && (ip != nil && !ip.IsUnspecified() || ip == nil && hostName.MatchString(host))
}

func commaList(text string) (list []string) {
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			list = append(list, item)
		}
	}
	return list
}

// members are the nodes that create the database together.
func (c *config) members() (list []banyan.Atom) {
	for _, n := range setting.Nodes(c.nodes) {
		list = append(list, banyan.Atom(n))
	}
	if list == nil {
		list = []banyan.Atom{banyan.Atom(c.node)}
	}
	return list
}

// show prints all settings as flags, with their sources.
func (c *config) show(out io.Writer) {
	c.flags.VisitAll(func(f *flag.Flag) {
		source := c.sources[f.Name]
		if source == "" {
			source = "default"
		}
		value := f.Value.String()
		if f.Name == "postgres" && value != "" {
			value = "(not shown)" // it may have a password
		}
		if isSetting(f) {
			fmt.Fprintf(out, "%-18s %-40q %s\n", f.Name, value, source)
		}
	})
}
