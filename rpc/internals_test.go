// SPDX-License-Identifier: Apache-2.0

package rpc_test

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/onenode"
	"github.com/banyan-go/banyan/rpc"
)

// A program can stop the server of its service, also while that is waiting for a restart.
func TestStopCancelsRestarts(t *testing.T) {
	for _, killFirst := range []bool{false, true} {
		onenode.Run(t, func(t *testing.T, n *banyan.Node, _ *onenode.Log) {
			ctx, s := n.Context(t.Context()), rpc.New()
			if err := friend.Of[rpc.Server]().KeepRunning(s, n); err != nil {
				t.Fatal(err)
			}
			if pid, _ := n.Whereis("rex"); killFirst {
				if err := banyan.SendExit(ctx, pid, banyan.ErrKill); err != nil {
					t.Fatal(err)
				}
			}
			if err := s.Stop(ctx); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Minute) // virtual time
			if pid, running := n.Whereis("rex"); running {
				t.Errorf("killFirst=%v: rex has restarted as %v", killFirst, pid)
			}
			if n.Exported("erpc", "execute_call", 4) {
				t.Errorf("killFirst=%v: erpc calls are still served", killFirst)
			}
		})
	}
}
