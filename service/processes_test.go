// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/global"
	"github.com/banyan-go/banyan/internal/term"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/pg"
	"github.com/banyan-go/banyan/place"
)

func TestErlangProcessesRestart(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	carts := place.Entities("cart", newCart, place.Unsaved(), place.Shards(1))
	s, err := Open(t.Context(), "shop", alone(t, "-erlang", "visible"), carts)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}()
	ctx := s.Context(t.Context())
	member, err := banyan.SpawnState(s.Node, &cart{})
	if err != nil {
		t.Fatal(err)
	}

	uses := map[banyan.Atom]func() error{
		"pg":                 func() error { return pg.Default.Join(ctx, "carts", member.PID()) },
		"global_name_server": func() error { return global.Reregister(ctx, "cart", member.PID()) },
		"rex": func() error {
			request := etf.Tuple{etf.Atom("call"), etf.Atom("erlang"), etf.Atom("node"), etf.List{}, etf.Atom("user")}
			return expectReply(ctx, "rex", request, s.Node.Name())
		},
		term.Gateway: func() error {
			message := etf.Tuple{etf.Atom("service test add"), 1}
			request := etf.Tuple{etf.Atom("call"), []byte("cart"), []byte(rand.Text()), message} // a new cart
			return expectReply(ctx, term.Gateway, request, etf.Tuple{etf.Atom("ok"), 1})
		},
	}
	for name, use := range uses {
		for _, reason := range []error{banyan.ErrKill, banyan.ErrShutdown} {
			old, _ := s.Node.Whereis(name)
			if err := banyan.SendExit(ctx, old, reason); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			eventually(t, func() error {
				if pid, ok := s.Node.Whereis(name); !ok || pid == old {
					return fmt.Errorf("%s has not restarted after %v", name, reason)
				}
				return use()
			})
		}
	}
	eventually(t, func() error { return s.Ready(ctx) })
}

// expectReply calls a registered process as an Erlang node does.
func expectReply(ctx context.Context, name banyan.Atom, request, want any) error {
	got, err := banyan.Call(ctx, banyan.At[banyan.Foreign](name, ""), banyan.Ask[any]{Term: request})
	if err != nil || !etf.Equal(got, want) {
		return errors.Join(fmt.Errorf("%s replied %s, want %s", name, etf.Format(got), etf.Format(want)), err)
	}
	return nil
}
