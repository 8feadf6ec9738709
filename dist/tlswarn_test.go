// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"log/slog"
	"os"
	"strings"
	"testing"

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

func TestExposedKeyIsLogged(t *testing.T) {
	needs.FileModes(t)
	cfg := newAuthority(t).good(t, "a", "h")
	var logged strings.Builder
	k, err := newKeyring(*cfg, "", slog.New(slog.NewTextHandler(&logged, nil)))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		mode     os.FileMode
		group    bool
		warnings int
	}{{0o600, false, 0}, {0o440, true, 0}, {0o440, false, 1}, {0o644, true, 1}, {0o660, true, 1}} {
		if err := os.Chmod(cfg.KeyFile, c.mode); err != nil {
			t.Fatal(err)
		}
		logged.Reset()
		k.warnOfExposedKeys(c.group)
		if strings.Count(logged.String(), cfg.KeyFile) != c.warnings {
			t.Errorf("%+v: %s", c, &logged)
		}
	}
}
