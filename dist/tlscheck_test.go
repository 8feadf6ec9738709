// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/clusterhook"
)

func TestReloadedCertificateIsChecked(t *testing.T) {
	replaceAuthority := func(ca *authority) *authority {
		next := newAuthority(t)
		next.dir = ca.dir
		writePEM(t, filepath.Join(ca.dir, "ca.pem"), "CERTIFICATE", next.cert.Raw)
		return next
	}
	for _, c := range []struct {
		want    string
		replace func(*authority)
	}{
		{"not for this node's host", func(ca *authority) { ca.good(t, "b", "elsewhere") }},
		{"is valid only from", func(ca *authority) { ca.issue(t, "b", time.Now().Add(-time.Minute), "h") }},
		{"cannot be verified", func(ca *authority) { replaceAuthority(ca) }},
		{"cannot be verified", func(ca *authority) {
			other := newAuthority(t)
			other.dir = ca.dir
			other.good(t, "b", "h")
		}},
		{"replaced together", func(ca *authority) { replaceAuthority(ca).good(t, "b", "h") }},
	} {
		ca, m := newAuthority(t), newMemory()
		a, _ := begin(t, m, "a@h", with(ca.good(t, "a", "h")))
		b, _ := begin(t, m, "b@h", with(ca.good(t, "b", "h")))
		c.replace(ca)
		if err := b.keys.problem(time.Now()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got the problem %v, want %q", err, c.want)
		}
		if _, err := a.Peer(t.Context(), "b@h"); err != nil {
			t.Errorf("%s: the previous certificate is not in use: %v", c.want, err)
		}
		writePEM(t, ca.file, "CERTIFICATE", ca.cert.Raw)
		ca.good(t, "b", "h")
		if err := b.keys.problem(time.Now()); err != nil {
			t.Errorf("%s: after the repair: %v", c.want, err)
		}
		if b.keys.problem(time.Now().Add(100*time.Hour)) == nil {
			t.Error("the expiry of the certificate in use is not reported")
		}
	}
}

func TestNewAuthorityIsTakenWhenAPeerUsesIt(t *testing.T) {
	ca, next, m := newAuthority(t), newAuthority(t), newMemory()
	running, _ := begin(t, m, "a@h", with(ca.good(t, "a", "h")))
	next.dir = ca.dir
	writePEM(t, ca.file, "CERTIFICATE", next.cert.Raw)
	next.good(t, "a", "h")
	begin(t, m, "b@h", with(next.good(t, "b", "h")))
	restarted, _ := begin(t, m, "c@h", with(next.good(t, "c", "h")))
	var old, renewed clusterhook.Connections
	old.Chain, old.Authorities = internals{}.TLSCertificates(running)
	renewed.Chain, renewed.Authorities = internals{}.TLSCertificates(restarted)
	if !old.Distrusts(&renewed) || old.Distrusts(&old) {
		t.Error("the reports of the nodes do not show that their authorities differ")
	}
	if _, err := running.Peer(t.Context(), "b@h"); !errors.Is(err, ErrTLS) {
		t.Fatalf("the first connection: got %v", err)
	}
	if _, err := running.Peer(t.Context(), "c@h"); err != nil || running.keys.problem(time.Now()) != nil {
		t.Errorf("the next connection: got %v", err)
	}
}
