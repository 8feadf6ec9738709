// SPDX-License-Identifier: Apache-2.0

//go:build unix

package service_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/service"
)

// This test is here, and not in a package of its own, because another test binary that links db is expensive in CI.

func init() {
	if os.Getenv("PROXIED_NODE") != "" {
		service.Main("proxied", beacons, service.HTTP(proxiedRoutes))
	}
}

// journey is the way of a request, as the program sees it. It does not depend on the headers under test.
type journey struct{ Arrived, Holder banyan.Atom }

func (j journey) direct() bool { return j.Arrived == j.Holder }

func proxiedRoutes(s *service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /beacons/{key}/{action}", service.Handle(func(r *http.Request) (journey, error) {
		holder, err := banyan.Call(r.Context(), beacons.Of(r.PathValue("key")), locateBeacon{}, service.Once(r))
		return journey{Arrived: s.Node.Name(), Holder: holder}, err
	}))
	return mux
}

func TestHAProxyRoutesToTheHolder(t *testing.T) {
	needs.Time(t)
	haproxy := needs.HAProxy(t)
	t.Parallel()
	cluster, err := harness.New(t).NewCluster(harness.Self().WithEnv("PROXIED_NODE=1"), 3, rand.Text())
	harness.Check(t, err)
	adminPorts := []int{cluster.Port(), cluster.Port(), cluster.Port()}
	start := func(i int) error {
		return cluster.Nodes[i].Start(cluster.Command.WithEnv(fmt.Sprint("BANYAN_ADMIN=127.0.0.1:", adminPorts[i])))
	}
	harness.Check(t, errors.Join(start(0), start(1), start(2), cluster.Ready(t.Context())))
	p := proxy{t: t, cluster: cluster}
	p.addr, err = cluster.StartProxy(t.Context(),
		harness.Proxy{Program: haproxy, Page: "../docs/deployment.md", AdminPorts: adminPorts, Connections: 100})
	harness.Check(t, err)

	keys := p.learn(3)

	// Requests continue while a node drains and exits.
	stop := func() error { return cluster.Nodes[0].Stop(syscall.SIGTERM, harness.Timeout) }
	p.during(keys, stop)
	p.await("routes to the remaining nodes", func() error { return p.twice(keys, 2) })

	// When the node takes shards again, their keys have routes to nodes that are up, but wrong.
	harness.Check(t, errors.Join(start(0), cluster.Ready(t.Context())))
	p.await("the proxy to use the restarted node", func() error {
		if arrivals(p.round(newKeys(), "probe")) < 3 {
			return errors.New("its health check has not passed yet")
		}
		return nil
	})
	p.await("routes to the restarted node", func() error { return p.twice(keys, 3) })

	// The proxy cannot resend these, and the next process listens at once.
	p.keyless = true
	p.during(keys, func() error { return errors.Join(stop(), start(0), cluster.Ready(t.Context())) })
}

// during sends requests until step has returned.
func (p proxy) during(keys []string, step func() error) {
	done := make(chan error, 1)
	go func() { done <- step() }()
	for len(done) == 0 {
		p.round(keys, "during")
	}
	harness.Check(p.t, <-done)
}

// proxy is HAProxy in front of a cluster.
type proxy struct {
	t       *testing.T
	cluster *harness.Cluster
	addr    string
	keyless bool // requests have no idempotency key
}

func (p proxy) await(what string, check func() error) {
	p.t.Helper()
	harness.Check(p.t, p.cluster.Await(p.t.Context(), what, func(context.Context) error { return check() }))
}

// learn returns new keys whose second requests have arrived at their holders.
func (p proxy) learn(holders int) (keys []string) {
	p.await("the shards to spread", func() error {
		keys = newKeys()
		return p.twice(keys, holders)
	})
	return keys
}

// twice sends two requests for each key. The test fails unless the second arrives at the holder. It returns an error
// if that proves too little, because an entity has moved in between, or fewer nodes than expected hold the keys.
func (p proxy) twice(keys []string, holders int) error {
	first := p.round(keys, "first")
	second := p.round(keys, "second")
	for i, key := range keys {
		if first[i].Holder != second[i].Holder {
			return fmt.Errorf("%s has moved", key)
		}
	}
	for i, key := range keys {
		if !second[i].direct() {
			p.t.Fatalf("key %s: the first request went %+v, and the second %+v", key, first[i], second[i])
		}
	}
	if n := arrivals(second); n != holders {
		return fmt.Errorf("%d nodes hold the keys, want %d", n, holders)
	}
	return nil
}

// round sends one request for each key.
func (p proxy) round(keys []string, action string) (journeys []journey) {
	for _, key := range keys {
		journeys = append(journeys, p.post("/beacons/"+key+"/"+action))
	}
	return journeys
}

// post sends a request that must succeed without a retry by the client.
func (p proxy) post(path string) (j journey) {
	body := io.NopCloser(strings.NewReader("{}")) // net/http cannot rewind it, and so does not resend the request
	request, err := http.NewRequestWithContext(p.t.Context(), "POST", "http://"+p.addr+path, body)
	harness.Check(p.t, err)
	request.ContentLength = 2
	if !p.keyless {
		request.Header.Set("Idempotency-Key", rand.Text())
	}
	response, err := p.cluster.Client.Do(request)
	harness.Check(p.t, err)
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	harness.Check(p.t, err)
	if response.StatusCode != http.StatusOK || hasRouteHints(response.Header) {
		p.t.Fatalf("%s: got %s, %v, %s", path, response.Status, response.Header, answer)
	}
	harness.Check(p.t, json.Unmarshal(answer, &j))
	return j
}

func newKeys() (keys []string) {
	for range 40 {
		keys = append(keys, rand.Text())
	}
	return keys
}

// arrivals returns the number of nodes at which the requests have arrived.
func arrivals(journeys []journey) int {
	nodes := map[banyan.Atom]bool{}
	for _, j := range journeys {
		nodes[j.Arrived] = true
	}
	return len(nodes)
}
