// SPDX-License-Identifier: Apache-2.0

package liveness

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/banyan-go/banyan/db/internal/lease"
)

func TestTryReceiveNeverWaitsForDisk(t *testing.T) {
	stalled := make(chan struct{})
	resume := make(chan struct{})
	mem := vfs.NewMem()
	if err := mem.MkdirAll("db", 0o700); err != nil {
		t.Fatal(err)
	}
	slow := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate {
			close(stalled) // a second write panics
			<-resume
		}
		return nil
	}))
	var sent []lease.Kind
	k, err := New(Config{
		Node:    1,
		FS:      slow,
		Dir:     "db",
		Support: time.Minute, // it must be stored before it is given
		Log:     slog.New(slog.DiscardHandler),
		Send: func(to uint64, data []byte) {
			m, _ := lease.Decode(1, to, data)
			sent = append(sent, m.Kind)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer k.Stop()
	taken := func(kind lease.Kind) bool {
		m := lease.Message{Kind: kind, Life: lease.Life{Node: 2, Inc: 1}, Num: 1, TTL: lease.DefaultTTL}
		return k.TryReceive(2, m.Append(nil))
	}

	if taken(lease.KindHeartbeat) {
		t.Error("a heartbeat was taken before a write")
	}
	written := make(chan struct{})
	go func() {
		defer close(written)
		k.tick()
	}()
	<-stalled
	if taken(lease.KindHeartbeat) {
		t.Error("a heartbeat was taken during a write")
	}
	close(resume)
	<-written
	if taken(lease.KindClaim) {
		t.Error("a claim was taken, although its grant is stored")
	}
	if !taken(lease.KindHeartbeat) || !slices.Equal(sent, []lease.Kind{lease.KindAck}) {
		t.Errorf("sent %v, want one acknowledgement", sent)
	}
}
