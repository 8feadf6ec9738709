// SPDX-License-Identifier: Apache-2.0

package consul_test

import (
	"context"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/contrib/consul"
)

// TestRefusals: what Consul refuses, or leaves out of an answer, is an error that says so.
func TestRefusals(t *testing.T) {
	s := agent(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			http.Error(w, "Permission denied: token with AccessorID 'x' lacks permission 'service:write' on \"shop\"", http.StatusForbidden)
			return
		}
		w.Header().Set("X-Consul-Results-Filtered-By-ACLs", "true")
		w.Header().Set("X-Consul-Index", "7")
		_, _ = io.WriteString(w, `[{"Service":{"Service":"shop","Address":"10.0.0.1","Port":7946}}]`)
	})
	if err := s.Announce(t.Context(), "10.0.0.1:7946"); err == nil || !strings.Contains(err.Error(), "service:write") {
		t.Error(err)
	}
	found := 0
	if err := s.Discover(t.Context(), func(list []string) { found += len(list) }); err == nil || !strings.Contains(err.Error(), "service:read") || found != 1 {
		t.Error(err, found)
	}
}

// once runs one question of a service whose settings come from the environment.
func once(t *testing.T, s consul.Service) error {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	return s.Discover(ctx, func([]string) { cancel() })
}

const one = `[{"Service":{"Service":"banyan","Address":"10.0.0.1","Port":7946}}]`

// TestEnvironment: the agent is asked as the variables of Consul's own clients say.
func TestEnvironment(t *testing.T) {
	for _, name := range []string{"ADDR", "TOKEN", "TOKEN_FILE", "SSL", "SSL_VERIFY", "AUTH"} {
		t.Setenv("CONSUL_HTTP_"+name, "")
	}
	for _, name := range []string{"CACERT", "CAPATH", "CLIENT_CERT", "CLIENT_KEY", "TLS_SERVER_NAME", "NAMESPACE", "PARTITION"} {
		t.Setenv("CONSUL_"+name, "")
	}
	var token, query atomic.Value
	asked := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		token.Store(r.Header.Get("X-Consul-Token"))
		query.Store(r.URL.RawQuery)
		_, _ = io.WriteString(w, one)
	})
	dir := t.TempDir()
	file := filepath.Join(dir, "token")
	if err := os.WriteFile(file, []byte("\ufefffrom a file\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CONSUL_HTTP_TOKEN", "secret")
	t.Setenv("CONSUL_NAMESPACE", "team")

	l, err := net.Listen("unix", filepath.Join(dir, "consul.sock"))
	if err != nil {
		t.Fatal(err)
	}
	local := &httptest.Server{Listener: l, Config: &http.Server{Handler: asked}}
	local.Start()
	defer local.Close()
	t.Setenv("CONSUL_HTTP_ADDR", "unix://"+filepath.Join(dir, "consul.sock"))
	if err := once(t, consul.Service{}); err != nil || token.Load() != "secret" || query.Load() != "ns=team" {
		t.Error(err, token.Load(), query.Load())
	}
	t.Setenv("CONSUL_HTTP_TOKEN_FILE", file)
	if err := once(t, consul.Service{}); err != nil || token.Load() != "from a file" {
		t.Error(err, token.Load())
	}

	if err := os.WriteFile(file, []byte("\xff\xfe1\x006\x00\r\x00\n\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := once(t, consul.Service{}); err != nil || token.Load() != "16" {
		t.Error("UTF-16:", err, token.Load())
	}

	secure := httptest.NewTLSServer(asked)
	defer secure.Close()
	ca := filepath.Join(dir, "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CONSUL_HTTP_ADDR", secure.Listener.Addr().String())
	t.Setenv("CONSUL_HTTP_SSL", "true")
	if err := once(t, consul.Service{}); err == nil {
		t.Error("a certificate that nobody trusts")
	}
	volume := t.TempDir()
	marked := append([]byte("\ufeff"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})...)
	if err := errors.Join(os.Mkdir(filepath.Join(volume, "..data"), 0o700), os.WriteFile(filepath.Join(volume, "ca"), marked, 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CONSUL_CAPATH", volume)
	if err := once(t, consul.Service{}); err != nil {
		t.Error(err)
	}
	t.Setenv("CONSUL_CACERT", ca)
	if err := once(t, consul.Service{}); err != nil {
		t.Error(err)
	}

	// With CONSUL_HTTP_SSL nothing goes out in clear, whatever the address says.
	plain := httptest.NewServer(asked)
	defer plain.Close()
	token.Store("none")
	for _, s := range []consul.Service{{Agent: plain.URL}, {Agent: plain.Listener.Addr().String()}} {
		if err := once(t, s); err == nil || token.Load() != "none" {
			t.Error(err, token.Load())
		}
	}
	for variable, value := range map[string]string{"CONSUL_HTTP_SSL": "yes", "CONSUL_HTTP_SSL_VERIFY": "no", "CONSUL_CACERT": file,
		"CONSUL_HTTP_TOKEN_FILE": filepath.Join(dir, "none"), "CONSUL_HTTP_ADDR": "ftp://127.0.0.1", "CONSUL_CLIENT_CERT": file} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, value)
			if err := once(t, consul.Service{}); err == nil || !strings.Contains(err.Error(), strings.TrimPrefix(value, "yes")) && !strings.Contains(err.Error(), variable) {
				t.Error(err)
			}
		})
	}
}

// TestTokenDoesNotFollow: an agent that points elsewhere does not get our token taken there.
func TestTokenDoesNotFollow(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("%s has come to another server", r.Header.Get("X-Consul-Token"))
	}))
	defer other.Close()
	s := agent(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
	})
	if err := once(t, s); err == nil {
		t.Error("no error")
	}
}
