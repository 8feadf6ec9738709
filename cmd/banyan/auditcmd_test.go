// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/place"
)

// awaitAudit waits for a finished action that matches the filters.
func (k *testCluster) awaitAudit(filters ...string) db.AuditRecord {
	k.t.Helper()
	for range 20 { // each waits for the node's queue
		var list []db.AuditRecord
		out, _, err := k.run(append([]string{"audit", "--json", "--since", "1h"}, filters...)...)
		if err != nil || json.Unmarshal([]byte(out), &list) != nil {
			k.t.Fatalf("audit %q: %v\n%s", filters, err, out)
		}
		if i := slices.IndexFunc(list, func(r db.AuditRecord) bool { return r.Result != "started" }); i >= 0 {
			return list[i]
		}
	}
	k.t.Fatalf("no record for %q", filters)
	return db.AuditRecord{}
}

func TestAudit(t *testing.T) {
	n := newWalletNode(t, "a@127.0.0.1")
	t.Setenv("BANYAN_NODE", n.name)
	n.open("ann", "bob")
	file := filepath.Join(t.TempDir(), "backup")
	for _, args := range [][]string{{"db", "backup", file}, {"entity", "state", "wallet/ann"}, {"entity", "export", "wallet"},
		{"entity", "delete", "wallet/ann"}, {"entity", "restore", "wallet", "ann", "--from", file}, {"db", "restore", file},
		{"dead", "discard", "none"}, {"node", "undrain", n.name}} {
		_, _, err := n.run(args...)
		t.Log(args, err)
		r := n.awaitAudit("--action", args[0]+" "+args[1])
		if r.User != localUser() || r.Proof != "claimed" || r.Address == "" || (r.Result == "ok") != (err == nil) {
			t.Errorf("%q returned %v, and is recorded as %+v", args, err, r)
		}
	}

	if _, err := place.At(banyan.Atom(n.name)).Set(n.ctx, "wallet", "eve", []byte(`{"Opened":"secret"}`), ""); err == nil {
		t.Error("set an invalid state")
	}
	if r := n.awaitAudit("--failed", "--object", "wallet/eve"); r.Proof != "local" || strings.Contains(fmt.Sprint(r), "secret") {
		t.Errorf("failed set: %+v", r)
	}

	users := []observer.User{{Name: "first-operator", Secret: "0123456789abcdef", Role: observer.Operator},
		{Name: "second-operator", Secret: "fedcba9876543210", Role: observer.Operator}}
	pages := observer.New(n.nodes[n.name], observer.Options{Users: users})
	for _, u := range users {
		request := httptest.NewRequest("GET", "/entity?kind=wallet&key=bob", nil)
		request.Header.Set("Authorization", "Bearer "+u.Secret)
		pages.ServeHTTP(httptest.NewRecorder(), request)
		if r := n.awaitAudit("--user", u.Name, "--object", "wallet/bob"); r.Proof != "login" || r.Address != "192.0.2.1" {
			t.Errorf("observer: %+v", r)
		}
	}

	for _, bad := range []string{"--since=never", "--limit=-1"} {
		if _, code, err := n.run("audit", bad); code != exitUsage {
			t.Errorf("%s: exit code %d, %v", bad, code, err)
		}
	}
	t.Log(n.run("audit", "-o", "wide"))
}

func TestAuditNamesTheCertificate(t *testing.T) {
	const name = "a@127.0.0.1"
	k := newTestPlace(t)
	k.tls = erltest.TLSFile(t)
	k.start(name)
	d, err := db.Start(t.Context(), k.nodes[name], db.Options{Expect: []banyan.Atom{name}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	t.Setenv("BANYAN_NODE", name)
	t.Setenv("BANYAN_TLS", k.tls)
	if _, _, err := k.run("db", "upgrade"); err != nil {
		t.Fatal(err)
	}
	if r := k.awaitAudit(); r.Proof != "certificate" || !strings.HasPrefix(r.User, "CN=node") || r.Claimed != localUser() {
		t.Errorf("got %+v", r)
	}
}
