// SPDX-License-Identifier: Apache-2.0

//go:build linux

package pressure

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/banyan-go/banyan/internal/test/soak/workload"
	"github.com/banyan-go/banyan/service"
)

// nodeVariable makes the test binary a node.
const nodeVariable = "PRESSURE_NODE"

func routes(s *service.Service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /counters/{key}", workload.CounterRoutes(s))
	mux.HandleFunc("POST /hashes/{key}", func(w http.ResponseWriter, _ *http.Request) {
		var sum [sha256.Size]byte
		for range 20_000 { // a few milliseconds without a wait
			sum = sha256.Sum256(sum[:])
		}
		fmt.Fprintf(w, "%x", sum)
	})
	mux.HandleFunc("POST /syncs/{delay}", setSyncDelay)
	addRunawayRoutes(mux, s)
	return mux
}

func TestMain(m *testing.M) {
	if os.Getenv(nodeVariable) == "" {
		os.Exit(m.Run())
	}
	service.Main("pressure", workload.CounterKind, chores, choreJobs, service.HTTP(routes))
}
