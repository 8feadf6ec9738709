// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/simnet"
)

// A certificate is warned of two weeks before its end. Once it has expired both sides of a link that cannot be say
// which one it is, whoever calls.
func TestExpiredCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		ca := newAuthority(t)
		m, host := newMemory(), simnet.New(1).Host("h")
		var logged [2]logs
		nodes := []*Transport{}
		for i, of := range []struct {
			name banyan.Atom
			days time.Duration
		}{{"a@h", 400}, {"b@h", 20}} {
			cert := string(of.name[:1])
			cfg := Config{Cookie: "monster", Network: host, Names: m, TLS: ca.issue(t, cert, time.Now().Add(of.days*day), "h")}
			tr, p := New(cfg), newFakePort(of.name)
			p.log = slog.New(slog.NewTextHandler(&logged[i], nil))
			if err := tr.Open(t.Context(), p); err != nil {
				t.Fatal(err)
			}
			defer tr.Close(t.Context())
			nodes = append(nodes, tr)
		}
		says := func(i int, want ...string) {
			t.Helper()
			pass(time.Second) // it is on its way yet
			logged[i].mu.Lock()
			defer logged[i].mu.Unlock()
			got := logged[i].text.String()
			for _, w := range want {
				if !strings.Contains(got, w) {
					t.Errorf("log %d lacks %q:\n%s", i, w, got)
				}
			}
			if len(want) == 0 && got != "" {
				t.Errorf("log %d is not empty:\n%s", i, got)
			}
			logged[i].text.Reset()
		}
		pass(5 * day)
		says(1)
		pass(2 * day)
		says(1, "expires soon", "CN=b", "b.pem")
		pass(14 * day)
		says(1, "has expired")
		says(0)
		if _, err := nodes[0].Peer(t.Context(), "b@h"); !errors.Is(err, ErrTLS) || !strings.Contains(err.Error(), "CN=b for h) has expired") {
			t.Error(err)
		}
		says(0, "CN=b for h) has expired")
		says(1, "the certificate of this node (CN=b for h) has expired")
		pass(2 * unlinkedEvery)
		if _, err := nodes[1].Peer(t.Context(), "a@h"); !errors.Is(err, ErrTLS) || !strings.Contains(err.Error(), "this node (CN=b for h) has expired") {
			t.Error(err)
		}
		says(0, "CN=b for h) has expired")
		says(1, "the certificate of this node (CN=b for h) has expired")
	})
}

// Whoever only calls others has a name that its certificate is for.
func TestHostOfACertificate(t *testing.T) {
	ca := newAuthority(t)
	for want, hosts := range map[string][]string{
		"127.0.0.1": {"shop.example", "127.0.0.1"}, "localhost": {"shop.example", "localhost"}, "shop.example": {"shop.example", "b.example"},
		"banyan.example": {"*.example"}, "": nil,
	} {
		if got, err := ca.good(t, "x", hosts...).Host(); got != want || err != nil {
			t.Errorf("%v: %q, %v; want %q", hosts, got, err, want)
		}
	}
	if _, err := (&TLS{OptFile: "/none"}).Host(); !errors.Is(err, ErrTLS) || !strings.Contains(err.Error(), "/none") {
		t.Error(err)
	}
}

// An authority that expires before the certificates that it has signed is warned of as well.
func TestExpiringAuthority(t *testing.T) {
	ca := newAuthority(t)
	end := ca.cert.NotAfter
	var logged strings.Builder
	k, err := newKeyring(*ca.issue(t, "a", end.AddDate(1, 0, 0), "h"), "", slog.New(slog.NewTextHandler(&logged, nil)))
	if err != nil {
		t.Fatal(err)
	}
	for days, want := range map[int]int{-15: 0, -13: 1, 1: 1} {
		logged.Reset()
		k.remind(end.AddDate(0, 0, days))
		if strings.Count(logged.String(), "CN=authority") != want {
			t.Errorf("%d days after its end: %s", days, &logged)
		}
	}
}
