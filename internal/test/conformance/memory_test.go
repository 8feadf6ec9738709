// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"strconv"
	"testing"

	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/memengine"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/service"
)

// TestEngineInMemory checks the engine that stands for PostgreSQL in the simulator.
func TestEngineInMemory(t *testing.T) {
	needs.Time(t)
	servers := map[string]*memengine.Server{} // by URL; it changes only while no node starts
	open := func(url, _ string) (external.Engine, error) { return servers[url].Open(""), nil }
	b := Backend{
		Option: friend.Of[service.Service]().WithDriver(external.Driver{Open: open}),
		Args: func() []string {
			url := "memory:" + strconv.Itoa(len(servers))
			servers[url] = memengine.NewServer(uint64(len(servers)))
			return []string{"-postgres", url}
		},
	}
	Run(t, b)
	t.Run("restore", func(t *testing.T) { Move(t, b, b) })
}
