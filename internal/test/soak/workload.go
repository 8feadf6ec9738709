// SPDX-License-Identifier: Apache-2.0

package soak

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// ProviderVariable has the URL of Setup.Provider in the environment of a node.
const ProviderVariable = "SOAK_PROVIDER"

// A Workload is a program, its clients, and the audit of their records. A value serves one run.
type Workload interface {
	// Setup is called before the nodes start.
	Setup(context.Context, *harness.Cluster) (Setup, error)
	// Operate runs one operation and records its outcome. Calls are concurrent. An error fails the run.
	Operate(context.Context, *Client) error
	// Audit waits for work in the background, and compares the records with the program's state.
	Audit(context.Context, *Client) error
}

// Setup describes how to run a workload. Only Build and Pace are required.
type Setup struct {
	Build    []string // arguments of "go build", in the root module
	BuildSQL []string // likewise in contrib/postgres, for the other stores
	Env      []string
	NextEnv  []string          // makes a node the next version, for the fault "upgrade"
	Consume  func(string) bool // see harness.Command
	Provider http.Handler      // a mock of another system, which even a partitioned node reaches
	Kinds    map[string]int    // the shards of each kind that "reshard" splits; nil if the program has no database
	Pace     Pace
	Seamless bool // the crash of a node must fail no request to another node

	OnReady func(context.Context, *Client) error // called after the start and after each fault
	Close   func()
}

// LogFile returns the path of a node's log, which covers all its incarnations.
func LogFile(c *harness.Cluster, node int) string {
	return filepath.Join(c.Dir, fmt.Sprintf("%c.log", 'a'+node))
}

// Problems keeps the first few errors and counts the others. It is safe for concurrent use.
type Problems struct {
	mu    sync.Mutex
	first []error
	count int
}

// Add records an error, unless it is nil.
func (p *Problems) Add(err error) {
	if err == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count++
	if p.count <= 20 {
		p.first = append(p.first, err)
	}
}

// Err returns nil if there are no problems.
func (p *Problems) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count == 0 {
		return nil
	}
	return fmt.Errorf("%d errors, such as:\n%w", p.count, errors.Join(p.first...))
}
