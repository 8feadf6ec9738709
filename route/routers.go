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
)

// RouterInfo is a router as somebody sees it who looks at its node.
type RouterInfo struct {
	Name    string // what Named gave it, or else what it chooses among
	Kind    string // the type of the servers
	Policy  string
	Stats   Stats
	Targets []TargetInfo // as the router looked them up last: none before its first message
}

// Named gives a router a name for Routers, the observer and the command.
func Named(name string) Option { return option(func(c *config) { c.name = name }) }

// Routers lists the routers that a node's program has, the most used ones first. A router that nobody holds any more is
// gone. Of more than a thousand that exist at once, the later ones are only counted, for all nodes of the program.
func Routers(n *banyan.Node) (list []RouterInfo, others int) {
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
	coldsort.Sort(list, func(a, b RouterInfo) int {
		return cmp.Or(cmp.Compare(b.Stats.Sent, a.Stats.Sent), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
	})
	return list, others
}

// listed looks at a router; false if it is gone, or another node's.
type listed func(*banyan.Node) (RouterInfo, bool)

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
	made.routers[made.last] = func(n *banyan.Node) (RouterInfo, bool) {
		if r := p.Value(); r != nil && r.node == n {
			return r.info(), true
		}
		return RouterInfo{}, false
	}
	runtime.AddCleanup(r, func(id uint64) {
		made.mu.Lock()
		defer made.mu.Unlock()
		delete(made.routers, id)
	}, made.last)
}

func (r *Router[S]) info() RouterInfo {
	i := RouterInfo{Name: r.cfg.name, Kind: reflect.TypeFor[S]().String(), Policy: Policy(r.cfg.balance.Policy).String(), Stats: r.Stats(), Targets: r.Targets()}
	if i.Name == "" {
		if of, ok := r.of.(fmt.Stringer); ok {
			i.Name = of.String()
		}
	}
	return i
}
