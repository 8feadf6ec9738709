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

// RouterInfo describes a router. See [Routers].
type RouterInfo struct {
	Name    string // the name set by [Named], or else a description of its targets
	Kind    string // the state type of the target servers
	Policy  string
	Stats   Stats
	Targets []TargetInfo // as of the router's last lookup; empty before its first message
}

// Named returns an option that sets the name under which a router appears in [Routers], the observer and the
// banyan command.
func Named(name string) Option { return option(func(c *config) { c.name = name }) }

// Routers returns the routers of node n, in descending order of messages sent. A router is listed until it is
// garbage collected. A program tracks up to 1,000 routers at a time; others is the number of further routers,
// counted across all nodes of the program.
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
