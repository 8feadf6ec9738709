// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
)

func TestFirstToExpire(t *testing.T) {
	ca := newAuthority(t)
	for days, want := range map[int]string{-1: "a", 1: "authority"} {
		k, err := newKeyring(*ca.issue(t, "a", ca.cert.NotAfter.AddDate(0, 0, days), "h"), "", slog.Default())
		if err != nil {
			t.Fatal(err)
		}
		if got := (&Transport{keys: k}).FirstToExpire().Subject.CommonName; strings.Fields(got)[0] != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestExposedKeyIsRefused(t *testing.T) {
	needs.FileModes(t)
	cfg := newAuthority(t).good(t, "a", "127.0.0.1")
	chmod := func(mode os.FileMode) {
		if err := os.Chmod(cfg.KeyFile, mode); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		mode   os.FileMode
		group  bool
		remedy string
	}{{0o600, false, ""}, {0o440, true, ""}, {0o440, false, "-cookie-group"}, {0o644, true, "chmod 400"}, {0o660, true, "chmod 400"}} {
		chmod(c.mode)
		transport := New(Config{Cookie: "a-secret-of-this-test", CookieGroup: c.group, NoListen: true, TLS: cfg})
		node, err := banyan.Start("a@127.0.0.1", banyan.WithTransport(transport))
		if c.remedy != "" {
			if !errors.Is(err, ErrTLS) || !strings.Contains(err.Error(), cfg.KeyFile) || !strings.Contains(err.Error(), c.remedy) {
				t.Errorf("%+v: %v", c, err)
			}
			continue
		}
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if err := (internals{}).TLSProblem(transport); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
		chmod(0o644)
		if (internals{}).TLSProblem(transport) == nil {
			t.Errorf("%+v: a key that prevents a restart is not reported", c)
		}
		if err := node.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
