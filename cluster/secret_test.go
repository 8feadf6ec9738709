// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
)

// Nodes with and without CallersProveFirst form one cluster. One with it shows a stranger no proof.
func TestCallersProveFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := quietWorld(t, 3)
		for i, name := range w.names {
			w.change = func(c *cluster.Config) { c.CallersProveFirst = i != 1 }
			w.start(name)
		}
		w.awaitAll(settled)
		conn, err := w.sim.Host(w.names[1]).Dial(t.Context(), w.addr(w.names[0]))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, "BNYG\x01\x02"+strings.Repeat("\x00", 24)+"\x04shop\x03x@y"); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(conn); !strings.HasSuffix(string(got), w.names[0]) {
			t.Errorf("want a hello and no more, got %q, %v", got, err)
		}
	})
}

func TestShortSecretIsWarnedOf(t *testing.T) {
	for secret, want := range map[string]bool{"abc": true, "TWENTYLETTERSORLONGER": false} {
		var p pages
		n, err := banyan.Start("a@127.0.0.1", banyan.WithLogger(slog.New(slog.NewTextHandler(&p, nil))))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := cluster.Start(t.Context(), n, cluster.Config{Secret: secret, NoLinks: true}); err != nil {
			t.Error(err)
		}
		if err := n.Stop(t.Context()); err != nil {
			t.Error(err)
		}
		if got := strings.Join(p.about("banyan"), "\n"); strings.Contains(got, "short enough to guess") != want {
			t.Errorf("with %q the log has\n%s", secret, got)
		}
	}
}

func TestShortSecretIsRefusedOnPublicAddress(t *testing.T) {
	const long = "TWENTYLETTERSORLONGER"
	for _, c := range []struct {
		config  cluster.Config
		refused bool
	}{
		{cluster.Config{Secret: "abc", Listen: "11.0.0.1:7946"}, true},
		{cluster.Config{Secret: "abc", Listen: ":7946", Advertise: "11.0.0.1:7946"}, true},
		{cluster.Config{Secret: "abc", Listen: "11.0.0.1:7946", OtherSecret: long}, false},
		{cluster.Config{Secret: long, Listen: "11.0.0.1:7946"}, false},
		{cluster.Config{Secret: "abc", Listen: "10.0.0.7:7946"}, false},
	} {
		if err := c.config.Validate(); (err != nil) != c.refused {
			t.Errorf("%q at %s: %v", c.config.Secret, c.config.Listen, err)
		}
	}
}
