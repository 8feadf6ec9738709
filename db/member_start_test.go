// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// When the other nodes refuse connections, each attempt to reach a quorum fails at once. Start must wait between
// attempts: a busy loop stops virtual time, and this test then times out.
func TestStartWithoutQuorumWaitsBetweenAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{})
		p.opts.Expect = sims(p.names)
		p.start(p.names...)
		for _, name := range p.names {
			p.sim.Kill(name)
			if err := p.dbs[name].Close(); err != nil {
				t.Fatal(err)
			}
		}

		first := p.names[0]
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		d, err := start(ctx, p.sim.Restart(first), p.fs[first], Options{Dir: "db", Expect: p.opts.Expect})
		if err == nil {
			p.dbs[first] = d
		}
		if !errors.Is(err, ErrNoQuorum) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Start of one node of three returned %v, want ErrNoQuorum and DeadlineExceeded", err)
		}

		p.sim.Restart(p.names[1])
		p.start(p.names[:2]...)
	})
}
