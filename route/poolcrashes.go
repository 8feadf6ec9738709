// SPDX-License-Identifier: Apache-2.0

package route

import (
	"maps"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backoff"
)

// restartLog decides whether a pool restarts a worker, sets a node aside, or exits. It has no clock.
type restartLog struct {
	intensity int
	period    time.Duration

	recent []restartEntry // oldest first; at most intensity between two calls
	aside  map[banyan.Atom]exclusion
}

type restartEntry struct {
	node banyan.Atom // "" if no node could start the worker
	at   time.Time
}

// exclusion is the latest time for which a node was set aside.
type exclusion struct {
	until  time.Time
	length time.Duration
}

const (
	firstExclusion = 5 * time.Second
	lastExclusion  = 5 * time.Minute
)

// add counts a restart, and reports whether the pool continues. If it can only by setting a node aside, that is the
// culprit. replaceable reports whether other nodes could take the workers of a node.
func (l *restartLog) add(node banyan.Atom, now time.Time, replaceable func(banyan.Atom) bool) (culprit banyan.Atom, ok bool) {
	if l.isAside(node, now) {
		return "", true
	}
	l.recent = append(l.recent, restartEntry{node, now})
	if l.count(now) <= l.intensity {
		return "", true
	}
	culprit, restarts := l.worst()
	if restarts < 2 || !replaceable(culprit) {
		return "", false
	}
	l.setAside(culprit, now)
	return culprit, true
}

// count returns the restarts of the period that ends now.
func (l *restartLog) count(now time.Time) int {
	for len(l.recent) > 0 && now.Sub(l.recent[0].at) > max(l.period, 0) {
		l.recent = l.recent[1:]
	}
	return len(l.recent)
}

// worst returns the node with the most restarts.
func (l *restartLog) worst() (node banyan.Atom, restarts int) {
	counts := map[banyan.Atom]int{}
	for _, r := range l.recent {
		counts[r.node]++
		if r.node != "" && counts[r.node] >= restarts {
			node, restarts = r.node, counts[r.node]
		}
	}
	return node, restarts
}

func (l *restartLog) setAside(node banyan.Atom, now time.Time) {
	l.recent = slices.DeleteFunc(l.recent, func(r restartEntry) bool { return r.node == node })
	maps.DeleteFunc(l.aside, func(_ banyan.Atom, e exclusion) bool { return now.Sub(e.until) > lastExclusion })
	length := backoff.Next(l.aside[node].length, firstExclusion, lastExclusion)
	l.aside[node] = exclusion{now.Add(length), length}
}

func (l *restartLog) isAside(node banyan.Atom, now time.Time) bool {
	return now.Before(l.aside[node].until)
}
