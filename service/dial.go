// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/setting"
)

// DialOptions configures [Dial]. A zero field is read from the environment variable of the corresponding service flag,
// such as BANYAN_NODES.
type DialOptions struct {
	// Nodes lists some nodes of the service, such as "shop@10.0.0.1". At least one must be running. The client
	// learns the other nodes from it.
	Nodes []string
	// CookieFile is the file that holds the cluster's secret. The default is ~/.erlang.cookie.
	CookieFile string
	// CookieGroup allows CookieFile to be readable by its group.
	CookieGroup bool
	// TLS is the TLS options file that names the certificates, if the service uses TLS. See [dist.TLS].
	TLS string
	// Port is the fixed port of the nodes, if they have one. If it is set, the port mapper (epmd) is not queried,
	// unless EPMDPort is set too.
	Port int
	// EPMDPort is the port of the nodes' port mappers. The default is 4369.
	EPMDPort int
}

// Client calls the entities and singletons of a service from a program that is not one of its nodes.
type Client struct{ node *banyan.Node }

// Dial connects to a service. The client has no database, no directory and no open port. It fails over between the
// nodes, and its calls have the same guarantees as theirs.
//
//	c, err := service.Dial(ctx, service.DialOptions{Nodes: []string{"shop@10.0.0.1", "shop@10.0.0.2"}})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	left, err := banyan.Call(c.Context(ctx), wallets.Of("ann"), Charge{100}, place.Once(id))
//
// The program imports the declarations and messages of the service. It can call, cast, delete, peek, list, query
// indexes and watch, but not post. It has the cookie, and so the same rights as a node. ctx limits only the dial.
func Dial(ctx context.Context, o DialOptions) (c *Client, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("service: dial: %w", err)
		}
	}()
	if err := o.readEnvironment(); err != nil {
		return nil, err
	}
	for _, name := range o.Nodes {
		if i := strings.IndexByte(name, '@'); i <= 0 || i == len(name)-1 {
			return nil, fmt.Errorf("invalid node name %q: want name@host", name)
		}
	}
	if len(o.Nodes) == 0 {
		return nil, errors.New("no node is named: set DialOptions.Nodes or BANYAN_NODES")
	}
	host := "127.0.0.1"
	links := dist.Config{CookieFile: o.CookieFile, CookieGroup: o.CookieGroup, NoListen: true,
		Names: &dist.EPMD{Port: o.EPMDPort}}
	if o.Port < 0 || o.Port > math.MaxUint16 {
		return nil, fmt.Errorf("invalid port %d: use 1 to 65535", o.Port)
	} else if o.Port != 0 && o.EPMDPort == 0 {
		links.Names = dist.FixedPort(o.Port)
	}
	if o.TLS != "" {
		links.TLS = &dist.TLS{OptFile: o.TLS}
		own, err := links.TLS.Host()
		if err != nil {
			return nil, err
		}
		host = cmp.Or(own, host)
	}
	name := fmt.Sprintf("client_%s@%s", strings.ToLower(rand.Text()[:12]), host)
	node, err := banyan.Start(name, banyan.WithTransport(dist.New(links)), banyan.WithLogger(slog.Default()))
	if err != nil {
		return nil, err
	}
	c = &Client{node}
	err = checkAdmission(ctx, node, o.Nodes)
	if err == nil {
		err = placeHooks.Dial(node.Context(ctx), o.Nodes)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// checkAdmission returns the error of a refusal that waiting does not cure, unless another node accepts the connection.
func checkAdmission(ctx context.Context, node *banyan.Node, members []string) (refused error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, member := range members {
		switch err := node.Connect(ctx, banyan.Atom(member)); {
		case err == nil:
			return nil
		case errors.Is(err, dist.ErrCookie), errors.Is(err, dist.ErrTLS):
			refused = fmt.Errorf("use the cookie and the certificates of the service: %w", err)
		}
	}
	return refused
}

func (o *DialOptions) readEnvironment() (err error) {
	if len(o.Nodes) == 0 {
		o.Nodes = setting.Nodes(setting.Getenv(variable("nodes")))
	}
	o.CookieFile, o.TLS = cmp.Or(o.CookieFile, setting.Getenv(variable("cookie-file"))), cmp.Or(o.TLS, setting.Getenv(variable("tls")))
	if text := setting.Getenv(variable("cookie-group")); text != "" && !o.CookieGroup {
		o.CookieGroup, err = strconv.ParseBool(text)
		if err != nil {
			return fmt.Errorf("%s=%s: want true or false", variable("cookie-group"), text)
		}
	}
	if o.Port != 0 {
		return nil
	}
	for flag, port := range map[string]*int{"epmd": &o.EPMDPort, "port": &o.Port} {
		if text := setting.Getenv(variable(flag)); text != "" && *port == 0 && !setting.IsServiceURL(variable("port"), text) {
			*port, err = strconv.Atoi(text)
			if err != nil {
				return fmt.Errorf("%s=%s: want a port", variable(flag), text)
			}
		}
	}
	return nil
}

// Context returns a context derived from ctx that sends calls through the client. Use it, for example, in
// http.Server.BaseContext.
func (c *Client) Context(ctx context.Context) context.Context { return c.node.Context(ctx) }

// Close closes the client's connections. Calls and watches in progress fail.
func (c *Client) Close() error { return c.node.Stop(context.Background()) }
