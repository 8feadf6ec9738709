// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/mapreduce"
)

const (
	maxEvents = 14
	// rateWindow is the time over which rates are smoothed, because pieces are committed in bursts.
	rateWindow = 2 * time.Second
)

// status is what the terminal and the status page show.
type status struct {
	Dir     string
	Job     mapreduce.Progress // from the newest coordinator
	Nodes   []nodeStatus
	Retried uint64 // by all coordinators
	Kills   int
	Elapsed time.Duration // since the first coordinator began
	Events  []string      // the newest first

	updated time.Time
}

type nodeStatus struct {
	Short       string
	Name        banyan.Atom
	Process     *os.Process // nil while the node is down
	Started     bool        // it has said so
	Up          bool        // it answered the last poll
	Coordinator bool        // implies Up
	Bytes       int64       // that it has committed
	Rate        float64     // in MiB per second
}

func (n *nodeStatus) setDown() { *n = nodeStatus{Short: n.Short, Name: n.Name, Bytes: n.Bytes} }

// update applies the answers to a poll.
func (s *status) update(answers map[banyan.Atom]mapreduce.Progress, now time.Time) {
	interval := now.Sub(s.updated)
	s.updated = now
	if s.Job.Term > 0 {
		s.Elapsed += interval
	}
	for _, progress := range answers {
		switch {
		case progress.Term == 0 || progress.Term < s.Job.Term: // a paused node may still have an old coordinator
			continue
		case progress.Term == s.Job.Term:
			s.Retried += progress.Retried - min(s.Job.Retried, progress.Retried)
		default:
			s.Retried += progress.Retried
		}
		s.Job = progress
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		progress, answered := answers[n.Name]
		n.Up = answered && n.Process != nil
		n.Coordinator = n.Up && progress.Term > 0 && progress.Term == s.Job.Term
		committed := s.Job.Counted[mapreduce.Bytes][n.Name]
		rate := float64(committed-n.Bytes) / (1 << 20) / interval.Seconds()
		n.Rate += (rate - n.Rate) * min(interval.Seconds()/rateWindow.Seconds(), 1)
		n.Bytes = committed
	}
}

// Percent returns how much of the text is counted.
func (s status) Percent() float64 {
	return 100 * float64(s.Job.Counted.Sum(mapreduce.Bytes)) / float64(max(s.Job.Bytes, 1))
}

// Rate returns the rate of all nodes.
func (s status) Rate() (sum float64) {
	for _, n := range s.Nodes {
		sum += n.Rate
	}
	return sum
}

func (s status) situation(now time.Time) situation {
	coordinator := slices.IndexFunc(s.Nodes, func(n nodeStatus) bool { return n.Coordinator })
	allUp := !slices.ContainsFunc(s.Nodes, func(n nodeStatus) bool { return !n.Up })
	return situation{
		now:     now,
		share:   s.Percent() / 100,
		whole:   allUp && coordinator >= 0 && s.Job.Phase == mapreduce.Mapping,
		leader:  coordinator,
		running: len(s.Nodes),
	}
}

func size(bytes int64) string {
	switch {
	case bytes >= 10<<20:
		return fmt.Sprintf("%d MB", bytes>>20)
	case bytes >= 1<<20:
		return fmt.Sprintf("%.1f MB", float64(bytes)/(1<<20))
	case bytes >= 1<<10:
		return fmt.Sprintf("%d kB", bytes>>10)
	}
	return fmt.Sprintf("%d B", bytes)
}
