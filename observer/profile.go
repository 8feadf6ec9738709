// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// profiles are the last ones of nodes: all who look see the same.
type profiles struct {
	mu   sync.Mutex
	list map[banyan.Atom]*profiled
}

// profiled is a profile that was taken, or is being taken.
type profiled struct {
	ops.Profile
	Running bool
	Failed  string
	began   time.Time
}

const (
	profileTime = 5 * time.Second
	maxProfiles = 100
)

// profilePage is a node's last profile.
type profilePage struct {
	profiled
	Node  banyan.Atom
	None  bool
	names []banyan.Atom
}

// Names are the nodes to choose from.
func (v profilePage) Names() []banyan.Atom { return v.names }

func loadProfile(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) {
	v := profilePage{Node: banyan.Atom(q.Get("node")), names: o.names(ctx)}
	if v.Node == "" && len(v.names) > 0 {
		v.Node = v.names[0]
	}
	o.profiles.mu.Lock()
	defer o.profiles.mu.Unlock()
	if p := o.profiles.list[v.Node]; p != nil {
		v.profiled = *p
	} else {
		v.None = true
	}
	return v, nil
}

// Share is a row's part of one processor.
func (p profiled) Share(busy time.Duration) float64 {
	return busy.Seconds() / max(p.Took.Seconds(), 0.001)
}

// profile begins to take one. The page shows it when it is there.
func (o *Observer) profile(w http.ResponseWriter, r *http.Request, _ visitor) {
	r.Body = http.MaxBytesReader(w, r.Body, 4<<10)
	node := banyan.Atom(r.PostFormValue("node"))
	if o.profiles.begin(node) {
		go func() { // ends with its context
			ctx, cancel := context.WithTimeout(o.node.Context(context.Background()), profileTime+patience)
			defer cancel()
			var p ops.Profile
			err := o.checkNodes(ctx, url.Values{"node": {string(node)}}.Get)
			if err == nil {
				p, err = o.view.Profile(ctx, node, profileTime)
			}
			o.profiles.end(node, p, err)
			o.pages.forget()
		}()
	}
	o.pages.forget()
	seeOther(w, "profile?node="+url.QueryEscape(string(node)))
}

// begin is false if one is being taken already.
func (s *profiles) begin(node banyan.Atom) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.list[node]; p != nil && p.Running {
		return false
	}
	if s.list == nil || len(s.list) >= maxProfiles {
		s.list = map[banyan.Atom]*profiled{}
	}
	s.list[node] = &profiled{Running: true, began: time.Now()}
	return true
}

func (s *profiles) end(node banyan.Atom, p ops.Profile, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := &profiled{Profile: p}
	if err != nil {
		v.Failed = reason(err)
	}
	if s.list != nil {
		s.list[node] = v
	}
}
