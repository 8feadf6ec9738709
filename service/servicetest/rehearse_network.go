// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"os"
	"sync/atomic"
	"testing"
)

var errNetwork = errors.New("servicetest: the network is not available in a rehearsal")

// refuseNetwork replaces the default HTTP transport and resolver until restore is called, and reports their use.
func refuseNetwork(t *testing.T, f *findings) (restore func()) {
	t.Setenv(logVariable, os.Getenv(logVariable)) // panics in a parallel test
	const problem = "network request refused: get the client from service.Use, and pass a fake"
	var armed atomic.Bool
	transport, resolver := http.DefaultTransport, net.DefaultResolver
	http.DefaultTransport = &http.Transport{Proxy: func(r *http.Request) (*url.URL, error) {
		f.problem(problem, r.Method+" "+r.URL.Host)
		return nil, errNetwork
	}}
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		if armed.Load() {
			f.problem(problem, "a DNS lookup")
		}
		return nil, errNetwork
	}}
	// The first lookup creates global channels, which must not belong to a synctest bubble. It sends nothing.
	_, _ = net.DefaultResolver.LookupHost(t.Context(), "rehearsal.invalid")
	armed.Store(true)
	return func() { http.DefaultTransport, net.DefaultResolver = transport, resolver }
}
