// SPDX-License-Identifier: Apache-2.0

//go:build linux

package pressure

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// nodeVariable makes the test binary a node.
const nodeVariable = "PRESSURE_NODE"

type (
	counter   struct{ Value int }
	increment struct{}
)

func (increment) Call(c *counter, _ *banyan.Self) (int, error) {
	c.Value++
	return c.Value, nil
}

func newCounter(context.Context, *banyan.Self) (*counter, error) { return &counter{}, nil }

var counters = place.Entities("counter", newCounter, place.Transactional())

func init() { banyan.RegisterCall[increment]("%increment") }

func routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /counters/{key}", service.Handle(func(r *http.Request) (int, error) {
		return banyan.Call(r.Context(), counters.Of(r.PathValue("key")), increment{})
	}))
	mux.HandleFunc("POST /hashes/{key}", func(w http.ResponseWriter, _ *http.Request) {
		var sum [sha256.Size]byte
		for range 20_000 { // a few milliseconds without a wait
			sum = sha256.Sum256(sum[:])
		}
		fmt.Fprintf(w, "%x", sum)
	})
	mux.HandleFunc("POST /syncs/{delay}", setSyncDelay)
	return mux
}

func TestMain(m *testing.M) {
	if os.Getenv(nodeVariable) == "" {
		os.Exit(m.Run())
	}
	service.Main("pressure", counters, service.HTTP(routes))
}
