// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"log/slog"
	"testing"
	"time"
)

// stalledHandler keeps memberlist's lock during a change of metadata, until resume is closed.
type stalledHandler struct {
	observer
	stalled, resume chan struct{}
}

func (h *stalledHandler) Alive(_ ID, _ string, meta []byte) {
	if len(meta) > 0 {
		close(h.stalled)
		<-h.resume
	}
}

// A join takes delegate.mu under memberlist's lock, and a report takes a queue's lock under delegate.mu. A queue that
// waited for memberlist's lock would complete a cycle. The test uses real time, since a mutex stops virtual time.
func TestQueuesDoNotWaitForMemberlist(t *testing.T) {
	h := &stalledHandler{stalled: make(chan struct{}), resume: make(chan struct{})}
	g, err := Start(t.Context(), Config{Cluster: "c", Secret: []byte("secret"), ID: ID{Name: "a@127.0.0.1", Instance: 1},
		Network: IP{}, Listen: "127.0.0.1:0", Handler: h, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Stop()
	g.Report([]byte("\x01a load"))
	g.LastReport([]byte("\x01a goodbye"))

	told := make(chan error)
	go func() { told <- g.Tell(t.Context(), []byte("changed")) }()
	<-h.stalled
	reports := make(chan [][]byte, 1)
	go func() { reports <- g.d.GetBroadcasts(0, packetSize) }()
	select {
	case got := <-reports:
		if len(got) != 2 {
			t.Errorf("got %q, want both reports", got)
		}
	case <-time.After(30 * time.Second):
		t.Error("GetBroadcasts waits for memberlist's lock")
	}
	close(h.resume)
	if err := <-told; err != nil {
		t.Error(err)
	}
}
