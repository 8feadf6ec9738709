// SPDX-License-Identifier: Apache-2.0

package route

import (
	"cmp"
	"fmt"
	"reflect"
	"runtime"
	"sync"
	"weak"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/ops"
)

// Named returns an option that sets the name under which a router appears in the observer and the banyan
// command.
func Named(name string) Option { return option(func(c *config) { c.name = name }) }

// routersOf returns the routers of node n, in descending order of messages sent. A router is listed until it is
// garbage collected. A program tracks up to 1,000 routers at a time; others is the number of further routers,
// counted across all nodes of the program.
func routersOf(n *banyan.Node) (list []ops.Router, others int) {
	made.mu.Lock()
	all := make([]listed, 0, len(made.routers))
	for _, r := range made.routers {
		all = append(all, r)
	}
	others = made.others
	made.mu.Unlock()
	for _, look := range all {
		if i, ok := look(n); ok {
			list = append(list, i)
		}
	}
	coldsort.Sort(list, func(a, b ops.Router) int {
		return cmp.Or(cmp.Compare(b.Sent, a.Sent), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
	})
	return list, others
}

// listed looks at a router; false if it is gone, or another node's.
type listed func(*banyan.Node) (ops.Router, bool)

// made are the routers that exist. It keeps none of them alive.
var made struct {
	mu      sync.Mutex
	last    uint64
	routers map[uint64]listed
	others  int // that did not fit
}

const maxListed = 1000

// listRouter makes a router known until it is garbage.
func listRouter[S any](r *Router[S]) {
	registerOps(r.node)
	p := weak.Make(r)
	made.mu.Lock()
	defer made.mu.Unlock()
	made.last++
	if len(made.routers) >= maxListed {
		made.others++
		runtime.AddCleanup(r, func(struct{}) {
			made.mu.Lock()
			defer made.mu.Unlock()
			made.others--
		}, struct{}{})
		return
	}
	if made.routers == nil {
		made.routers = map[uint64]listed{}
	}
	made.routers[made.last] = func(n *banyan.Node) (ops.Router, bool) {
		if r := p.Value(); r != nil && r.node == n {
			return r.info(), true
		}
		return ops.Router{}, false
	}
	runtime.AddCleanup(r, func(id uint64) {
		made.mu.Lock()
		defer made.mu.Unlock()
		delete(made.routers, id)
	}, made.last)
}

func (r *Router[S]) info() ops.Router {
	name := r.cfg.name
	if of, ok := r.of.(fmt.Stringer); ok && name == "" {
		name = of.String()
	}
	i := describeRouter(r.Stats(), r.Targets())
	i.Node, i.Name = r.node.Name(), name
	i.Kind, i.Policy = reflect.TypeFor[S]().String(), Policy(r.cfg.balance.Policy).String()
	return i
}
