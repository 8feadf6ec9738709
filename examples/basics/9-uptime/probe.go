// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"hash/crc32"
	"io"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/pubsub"
)

var (
	alerts = pubsub.NewTopics[Result]("alerts")
	client = &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 200}}
)

// Check says what to request, and how often.
type Check struct {
	URL   string
	Every time.Duration
}

// Result is the outcome of one request.
type Result struct {
	ID   string
	At   time.Time
	Up   bool
	Took time.Duration
}

// Probe is the process of one check.
type Probe struct {
	Check
	id     string
	recent []Result
}

func newProbe(_ context.Context, self *banyan.Self, id string, check Check) (*Probe, error) {
	p := &Probe{Check: check, id: id}
	p.schedule(self, time.Now())
	return p, nil
}

// schedule derives the times from the id, so a check keeps its rhythm when it moves to another node.
func (p *Probe) schedule(self *banyan.Self, after time.Time) {
	offset := time.Duration(crc32.ChecksumIEEE([]byte(p.id))) * time.Millisecond % p.Every
	banyan.CastAfter(self, time.Until(after.Add(-offset).Truncate(p.Every).Add(p.Every+offset)), Tick{})
}

// Tick makes one request, and publishes an alert if the target has gone down or come back. A new process
// assumes that it was up.
type Tick struct{}

func (Tick) Cast(p *Probe, self *banyan.Self) error {
	r := Result{ID: p.id, At: time.Now()}
	p.schedule(self, r.At.Add(p.Every/10))
	if response, err := client.Get(p.URL); err == nil {
		_, err = io.Copy(io.Discard, response.Body)
		response.Body.Close()
		r.Up = err == nil && response.StatusCode == http.StatusOK
	}
	r.Took = time.Since(r.At)
	wasUp := len(p.recent) == 0 || p.recent[0].Up
	p.recent = append([]Result{r}, p.recent[:min(len(p.recent), 19)]...)
	if r.Up == wasUp {
		return nil
	}
	return alerts.Publish(self, "all", r)
}

// Recent returns the latest results.
type Recent struct{}

func (Recent) Call(p *Probe, _ *banyan.Self) ([]Result, error) { return p.recent, nil }
