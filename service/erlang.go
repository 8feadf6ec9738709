// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/global"
	"github.com/banyan-go/banyan/internal/erltools"
	"github.com/banyan-go/banyan/internal/exposed"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/setting"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/rpc"
	"github.com/banyan-go/banyan/service/internal/gateway"
)

// erlangEPMDPort is the variable that Erlang reads. It counts if neither -epmd nor its own variable is set.
const erlangEPMDPort = "ERL_EPMD_PORT"

// The values of -erlang.
const (
	erlangHidden  = "hidden"
	erlangVisible = "visible"
)

func (c *config) addErlangFlags() {
	c.flags.StringVar(&c.erlang, "erlang", "", "serve Erlang and Elixir nodes, as a hidden or visible `node`")
	c.flags.StringVar(&c.erlangNodes, "erlang-nodes", "",
		"comma-separated `names` of Erlang nodes to stay connected to; implies -erlang hidden")
}

func (c *config) servesErlang() bool { return c.erlang != "" || c.erlangNodes != "" }

func (c *config) erlangPeers() (nodes []banyan.Atom) {
	for _, name := range setting.Nodes(c.erlangNodes) {
		nodes = append(nodes, banyan.Atom(name))
	}
	return nodes
}

func (c *config) checkErlang() error {
	var errs []error
	if c.erlang != "" && c.erlang != erlangHidden && c.erlang != erlangVisible {
		errs = append(errs, fmt.Errorf("invalid -erlang %q: use hidden or visible", c.erlang))
	}
	for _, node := range c.erlangPeers() {
		if name, host, _ := strings.Cut(string(node), "@"); name == "" || host == "" || strings.Count(host, ":") == 1 ||
			strings.ContainsAny(name, ":[") || strings.Contains(host, "@") {
			errs = append(errs, fmt.Errorf("invalid name %q in -erlang-nodes: use name@host, without a leading colon, brackets or a port", node))
		}
	}
	return errors.Join(errs...)
}

// startErlang starts what Erlang nodes expect of a peer. All of it stops with the node. The gateway is running.
func (s *Service) startErlang(c *config) error {
	s.RPC = rpc.New()
	if c.erlang == erlangVisible {
		err := keepRunning(s.Node, "global", func() (banyan.PID, error) { return global.Start(s.Node) })
		if err := errors.Join(err, s.RPC.Register(rpc.Func4("global", "resolve_it", global.ResolveIt))); err != nil {
			return err
		}
	}
	if err := errors.Join(rpc.RegisterErlang(s.RPC), erltools.Register(s.RPC)); err != nil {
		return err
	}
	friend.Of[rpc.Server]().SetGate(s.RPC, s.gateway.Load().AdmitFunction)
	return friend.Of[rpc.Server]().KeepRunning(s.RPC, s.Node)
}

func (s *Service) startGateway(placed []place.Placed, operations map[exposed.ID]exposed.Operation) error {
	host := gateway.Host{
		Node:      s.Node,
		Admission: &s.admission,
		Ready:     s.ready.Load,
		RPC:       func() *rpc.Server { return s.RPC },
		UntilDrain: func() (context.Context, context.CancelFunc) {
			return UntilDrain(s.requestContext(context.Background()))
		},
	}
	g, err := gateway.Start(host, placeHooks.Targets(placed), operations)
	s.gateway.Store(g)
	return err
}
