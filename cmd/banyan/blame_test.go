// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// A wrong name of a node is not found. It does not look as if the asked node were down.
func TestUnknownNode(t *testing.T) {
	_, flags := shop(t)
	for _, args := range [][]string{
		{"tree", "z@127.0.0.1"},
		{"events", "z@127.0.0.1"},
		{"events", "z@127.0.0.1", "-f"},
		{"logs", "z@127.0.0.1"},
		{"ps", "--on", "z@127.0.0.1"},
		{"ps", "--on", "z"},
		{"proc", "info", "<z@127.0.0.1.17.1/1234>"},
		{"proc", "kill", "till", "--on", "z@127.0.0.1"},
	} {
		if said := try(t, exitNotFound, "", flags, args...); !strings.Contains(said, "node named z") {
			t.Errorf("%v: %s", args, said)
		}
	}
	said := try(t, exitUnreachable, "", append(flags, "--node", "y@127.0.0.1,z@127.0.0.1"), "ps")
	if !strings.HasPrefix(said, "each of y@127.0.0.1,z@127.0.0.1 is unreachable") {
		t.Errorf("of several nodes none is reached: %s", said)
	}
}

// A member that does not answer is named, and the asked node is not blamed for it.
func TestSilentMemberIsNamed(t *testing.T) {
	needs.Time(t)
	nodes := newTestCluster(t, "a@127.0.0.1", "b@127.0.0.1")
	k := connection{node: "a@127.0.0.1", cookieFile: nodes.cookie, epmdPort: nodes.port, timeout: time.Minute}
	for _, why := range []error{banyan.ErrNoConnection, banyan.ErrTimeout} {
		err := k.look(t.Context(), nil, func(ctx context.Context, v ops.View) error {
			return about(ctx, v, "b@127.0.0.1", func() error { return why })
		})
		if exitCode(err) != exitUnreachable || !strings.HasPrefix(fmt.Sprint(err), "b@127.0.0.1 does not respond to a@127.0.0.1") {
			t.Errorf("%v: %d, %v", why, exitCode(err), err)
		}
	}
}

// Safe asks the node itself about the database. If that is not reached, the error names it.
func TestSafeNamesWhoIsNotReached(t *testing.T) {
	n, flags := shop(t)
	port, err := strconv.Atoi(flags[slices.Index(flags, "--epmd-port")+1])
	if err != nil {
		t.Fatal(err)
	}
	cookie := flags[slices.Index(flags, "--cookie-file")+1]
	cfg := dist.Config{CookieFile: cookie, NoListen: true, Names: &dist.EPMD{Port: port}} // no port mapper knows it
	unlisted, err := banyan.Start("unlisted@127.0.0.1", banyan.WithTransport(dist.New(cfg)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unlisted.Stop(context.Background()) })
	if _, err := ops.Through(n.Name()).Names(unlisted.Context(t.Context())); err != nil { // makes the link
		t.Fatal(err)
	}
	said := try(t, exitUnreachable, "", flags, "node", "safe", "unlisted@127.0.0.1")
	if !strings.Contains(said, "unlisted@127.0.0.1 is unreachable") || strings.Contains(said, "shop@") {
		t.Error(said)
	}
}
