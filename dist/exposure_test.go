// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// The network is in memory, so these addresses are only text.
func TestShortCookieIsRefusedOnPublicAddress(t *testing.T) {
	const long, public = "ABCDEFGHIJKLMNOPQRST", "11.0.0.1"
	tls := newAuthority(t).issue(t, "n", time.Now().Add(time.Hour), public)
	for _, c := range []struct {
		host    string
		config  Config
		refused bool
	}{
		{public, Config{Listen: "0.0.0.0:0"}, true},
		{"h", Config{Listen: public + ":0"}, true},
		{public, Config{Listen: "0.0.0.0:0", OtherCookie: "other"}, true},
		{public, Config{Listen: "0.0.0.0:0", OtherCookie: long}, false},
		{public, Config{Listen: "0.0.0.0:0", TLS: tls}, false},
		{public, Config{NoListen: true}, false},
		{public, Config{}, false},
		{"10.0.0.7", Config{Listen: "0.0.0.0:0"}, false},
		{"100.64.0.7", Config{Listen: "0.0.0.0:0"}, false},
		{"h", Config{Listen: "0.0.0.0:0"}, false},
	} {
		m := newMemory()
		c.config.Cookie, c.config.Network, c.config.Names = "monster", m, m
		tr := New(c.config)
		err := tr.Open(t.Context(), newFakePort(banyan.Atom("n@"+c.host)))
		if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "20 random letters") {
			t.Errorf("%s at %q: %v", c.host, c.config.Listen, err)
		}
		if err := tr.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
