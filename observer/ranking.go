// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
)

// rankings list processes over a window, which is longer than a page may take. A page shows the last ranking that has
// ended, and begins the next one. So they follow each other while somebody looks, and all who look share them.
type rankings struct {
	mu      sync.Mutex
	list    map[ops.ProcessQuery]*ranking
	running int
}

// ranking is the last answer to one query.
type ranking struct {
	processes ops.Processes
	err       error
	ended     time.Time // zero: none has yet
	running   bool
}

const (
	maxRunningRankings = 8                // each takes one of the questions that a node answers at once
	maxRankings        = 100              // that are remembered
	keepRanking        = 10 * time.Second // for an open page to ask again; what is older is of an earlier visit
)

// parseWindow reads the parameter of a page; "" is none.
func parseWindow(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < time.Second || d > ops.MaxWindow {
		return 0, trouble{What: "Invalid measurement window", Link: "processes", Text: "See all processes",
			Why: fmt.Sprintf("%q must be a duration from 1s to 1m, such as 30s.", text)}
	}
	return d, nil
}

// last gives the last ranking of a query, and has measure take the next one unless that runs.
func (s *rankings) last(q ops.ProcessQuery, measure func() (ops.Processes, error)) (ranking, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.list, func(_ ops.ProcessQuery, w *ranking) bool {
		return !w.running && time.Since(w.ended) > keepRanking
	})
	w := s.list[q]
	if w == nil {
		if s.running >= maxRunningRankings || len(s.list) >= maxRankings {
			return ranking{}, trouble{What: "Too many measurements are running", Link: "processes",
				Text: "See the current processes", Why: "This measurement starts when another one finishes."}
		}
		if s.list == nil {
			s.list = map[ops.ProcessQuery]*ranking{}
		}
		w = &ranking{}
		s.list[q] = w
	}
	if !w.running && s.running < maxRunningRankings {
		w.running = true
		s.running++
		go func() { // ends with measure's context
			list, err := measure()
			s.mu.Lock()
			defer s.mu.Unlock()
			s.running--
			*w = ranking{processes: list, err: err, ended: time.Now()}
		}()
	}
	return *w, w.err
}

// lastRanking gives the last ranking of a query.
func (o *Observer) lastRanking(q ops.ProcessQuery) (ranking, error) {
	return o.rankings.last(q, func() (ops.Processes, error) {
		ctx, cancel := context.WithTimeout(o.node.Context(context.Background()), q.Window+patience)
		defer cancel()
		return o.view.Processes(ctx, q)
	})
}

// windowChoice is an entry of the page's list.
type windowChoice struct {
	Value time.Duration
	Text  string
}

// Windows are the times to choose from. One that the page's address names is among them.
func (v processesPage) Windows() []windowChoice {
	list := []windowChoice{{10 * time.Second, "10 seconds"}, {30 * time.Second, "30 seconds"}, {time.Minute, "1 minute"}}
	for _, c := range list {
		if v.Query.Window == 0 || c.Value == v.Query.Window {
			return list
		}
	}
	return append(list, windowChoice{v.Query.Window, v.Query.Window.String()})
}
