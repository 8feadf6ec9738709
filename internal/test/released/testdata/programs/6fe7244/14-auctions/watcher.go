// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service"
)

// Watcher is a page that shows an auction: a process on the node that the browser is connected to.
type Watcher struct {
	item string
	news chan State // of one: only the latest counts
}

// News is how an auction stands now.
type News struct{ State }

// Cast passes it on, in place of what the page has not taken yet.
func (m News) Cast(w *Watcher, _ *banyan.Self) error {
	select {
	case <-w.news:
	default:
	}
	w.news <- m.State
	return nil
}

// LookAgain has a watcher ask.
type LookAgain struct{}

// Cast asks, at first and now and then: news may be lost with a node.
func (LookAgain) Cast(w *Watcher, self *banyan.Self) error {
	if s, err := banyan.Call(self, auctions.Of(w.item), Look{}); err == nil {
		return News{s}.Cast(w, self)
	}
	return nil
}

// watch sends news of an auction until the browser goes.
func watch(s *service.Service, w http.ResponseWriter, r *http.Request) {
	item, news := r.PathValue("item"), make(chan State, 1)
	ref, err := banyan.Spawn(s.Node, func(_ context.Context, self *banyan.Self) (*Watcher, error) {
		me := banyan.Me[*Watcher](self)
		banyan.CastEvery(self, 10*time.Second, LookAgain{})
		return &Watcher{item, news}, errors.Join(watching(item).Join(self, me), banyan.Cast(self, me, LookAgain{}))
	})
	if err != nil {
		service.Answer(w, nil, err)
		return
	}
	defer banyan.SendExit(s.Node.Context(context.Background()), ref.PID(), banyan.ErrShutdown)
	service.Events(w, r, news)
}
