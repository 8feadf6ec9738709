// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/setting"
)

// connection is the flags that say which node to ask, and how to reach it.
type connection struct {
	node, cookieFile, tls string
	cookieGroup           bool
	epmdPort, port        int
	timeout               time.Duration

	unread map[string]error       // by flag: an environment variable that does not say what the flag wants
	given  func(flag string) bool // on the command line
}

// unread is the value of a number whose environment variable cannot be read: no flag takes it.
const unread = -1

// flags adds them. Each has an environment variable, which a flag goes before. A command whose first argument is
// NODE gets it completed.
func (k *connection) flags(c *cobra.Command, timeout time.Duration) {
	f := c.PersistentFlags()
	k.given = f.Changed
	f.StringVar(&k.node, "node", setting.Getenv("BANYAN_NODE"), "node to connect to, as name@host; of a comma-separated list, the first reachable one (BANYAN_NODE)")
	if words := strings.Fields(c.Use); len(words) > 1 && strings.Trim(words[1], "[].") == "NODE" {
		c.ValidArgsFunction = k.completeNodes
	}
	f.StringVar(&k.cookieFile, "cookie-file", setting.Getenv("BANYAN_COOKIE_FILE"), "file that contains the cluster's cookie (BANYAN_COOKIE_FILE; default ~/.erlang.cookie)")
	f.BoolVar(&k.cookieGroup, "cookie-group", fromEnv(k, "cookie-group", "BANYAN_COOKIE_GROUP", false, false, strconv.ParseBool), "allow a group-readable cookie file, such as a Kubernetes secret (BANYAN_COOKIE_GROUP)")
	f.StringVar(&k.tls, "tls", setting.Getenv("BANYAN_TLS"), "TLS configuration file, in the format of Erlang's -ssl_dist_optfile (BANYAN_TLS)")
	f.IntVar(&k.epmdPort, "epmd-port", fromEnv(k, "epmd-port", "BANYAN_EPMD_PORT", 0, unread, strconv.Atoi), "port of the port mapper, epmd (BANYAN_EPMD_PORT; default ERL_EPMD_PORT, or 4369)")
	f.IntVar(&k.port, "port", fromEnv(k, "port", "BANYAN_PORT", 0, unread, parsePort), "fixed port of nodes that run without a port mapper (BANYAN_PORT)")
	f.DurationVar(&k.timeout, "timeout", fromEnv(k, "timeout", "BANYAN_TIMEOUT", timeout, unread, time.ParseDuration), "how long to wait for a response (BANYAN_TIMEOUT)")
}

// fromEnv is what an environment variable says, or def if it is empty. One that cannot be read gives bad, and is an error
// when the value is used: a flag may take its place.
func fromEnv[T any](k *connection, flag, env string, def, bad T, read func(string) (T, error)) T {
	text := setting.Getenv(env)
	if text == "" {
		return def
	}
	v, err := read(text)
	if err != nil {
		if k.unread == nil {
			k.unread = map[string]error{}
		}
		k.unread[flag] = usage("invalid %s=%s: %w: use a value that is valid for --%s", env, text, err, flag)
		return bad
	}
	return v
}

// parsePort ignores the URL that Kubernetes puts into BANYAN_PORT if a Service is named banyan.
func parsePort(text string) (int, error) {
	if strings.Contains(text, "://") {
		return 0, nil
	}
	return strconv.Atoi(text)
}

// check refuses values that are none.
func (k *connection) check() error {
	for _, flag := range slices.Sorted(maps.Keys(k.unread)) {
		if !k.given(flag) {
			return k.unread[flag]
		}
	}
	if k.epmdPort < 0 || k.epmdPort > 1<<16-1 {
		return usage("invalid --epmd-port %d: use 1 to 65535", k.epmdPort)
	}
	if k.port < 0 || k.port > 1<<16-1 {
		return usage("invalid --port %d: use 1 to 65535", k.port)
	}
	if k.timeout <= 0 {
		return usage("invalid --timeout %v: must be positive", k.timeout)
	}
	return nil
}

// asked are the nodes to ask: the first one that is reached answers.
func (k *connection) asked() (nodes []banyan.Atom, err error) {
	names := setting.Nodes(k.node)
	if len(names) == 0 {
		return nil, usage("no node to connect to: set --node name@host or BANYAN_NODE")
	}
	for _, name := range names {
		node, err := fullName(name)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, node)
	}
	return nodes, nil
}

// reached is the first of some nodes that there is a link to; the last one is not tried. ctx is that of with.
func reached(ctx context.Context, nodes []banyan.Atom) banyan.Atom {
	last := len(nodes) - 1
	for i, node := range nodes[:last] {
		wait := reachTime
		if end, ok := ctx.Deadline(); ok { // the others need time, too
			wait = min(wait, time.Until(end)/time.Duration(last-i+1))
		}
		try, cancel := context.WithTimeout(ctx, wait)
		err := friend.Of[banyan.Node]().Greet(try, node)
		cancel()
		if err == nil {
			return node
		}
	}
	return nodes[last]
}

// reachTime is how long one of several nodes may take, at most, before the next one is tried.
const reachTime = 2 * time.Second

// fullName checks a node's name.
func fullName(name string) (banyan.Atom, error) {
	name = setting.Clean(name)
	if i := strings.IndexByte(name, '@'); i <= 0 || i == len(name)-1 {
		return "", usage("invalid node name %q: want name@host", name)
	}
	return banyan.Atom(name), nil
}

// with makes a hidden node that lives for one command, and does something with its context.
func (k *connection) with(ctx context.Context, do func(ctx context.Context) error) error {
	if err := k.check(); err != nil {
		return err
	}
	quiet := slog.New(slog.NewTextHandler(io.Discard, nil)) // the error says what went wrong
	host := "127.0.0.1"
	cfg := dist.Config{CookieFile: k.cookieFile, CookieGroup: k.cookieGroup, NoListen: true, Names: &dist.EPMD{Port: k.epmdPort}}
	if k.port != 0 && (k.epmdPort == 0 || k.given("port")) {
		cfg.Names = dist.FixedPort(k.port)
	}
	if k.tls != "" {
		// Any certificate of the cluster's authority will do, ours and theirs: that both know the cookie is proved besides.
		cfg.TLS = &dist.TLS{OptFile: k.tls, SkipNames: true}
		of, err := cfg.TLS.Host()
		if err != nil {
			return err
		}
		host = cmp.Or(of, host)
	}
	name := fmt.Sprintf("banyan_%s@%s", strings.ToLower(rand.Text()[:10]), host)
	node, err := banyan.Start(name, banyan.WithTransport(dist.New(cfg)), banyan.WithLogger(quiet))
	if err != nil {
		return err
	}
	defer func() {
		bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = node.Stop(bound) // it has done what it was for
	}()
	ctx, cancel := context.WithTimeout(ctx, k.timeout)
	defer cancel()
	ctx = node.Context(ctx)
	friend.Of[banyan.Node]().Trail(ctx).User = localUser()
	return do(ctx)
}
