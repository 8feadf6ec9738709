// SPDX-License-Identifier: Apache-2.0

package protocol

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/banyan-go/banyan/internal/nodelocal"
)

const (
	// Version is the version that this build speaks.
	Version = 11
	// Oldest is the lowest version that it accepts.
	Oldest = 9
	// KeepsTypes is the first version that takes the Go types of untyped values: plain messages, arguments and results.
	KeepsTypes = 10
	// FlowControl is the first version whose casts are refused at the sender, and not dropped at a full mailbox.
	FlowControl = 11
)

type pretended int

// Pretend makes a node announce another version from now on. It is for tests.
func Pretend(n nodelocal.Node, version int) { nodelocal.Set(n, pretended(version)) }

// Of returns the version that a node announces.
func Of(n nodelocal.Node) int { return cmp.Or(int(nodelocal.Get[pretended](n)), Version) }

// TooOldError is the refusal of one incarnation of a peer whose version is below Oldest.
type TooOldError struct {
	Node     string
	Creation uint32
	Version  int
}

// Error has the cause and the remedy.
func (e *TooOldError) Error() string {
	return fmt.Sprintf("%s runs a Banyan build that is too old (protocol %d, need %d or later): "+
		"stop all nodes, and start the new build", e.Node, e.Version, Oldest)
}

// maxRefusals bounds the memory, since each run of the banyan command has a new name. A peer that was forgotten is
// refused again at its next hello.
const maxRefusals = 1024

// Refusals are the peers that one node has refused. It is safe for concurrent use.
type Refusals struct {
	mu     sync.Mutex
	byNode map[string]*TooOldError
}

// RefusalsOf returns those of a node.
func RefusalsOf(n nodelocal.Node) *Refusals { return nodelocal.Shared[Refusals](n) }

// Add records a refusal.
func (r *Refusals) Add(e *TooOldError) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil || len(r.byNode) >= maxRefusals {
		r.byNode = map[string]*TooOldError{}
	}
	r.byNode[e.Node] = e
}

// Forget removes the refusal of a peer.
func (r *Refusals) Forget(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byNode, node)
}

// Get returns the refusal of a peer, or nil.
func (r *Refusals) Get(node string) *TooOldError {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byNode[node]
}
