// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

func TestCastIsTakenOnArrival(t *testing.T) {
	linked(t, func(t *testing.T, n *Node, p *narrow, _ *remoteNode) {
		server, other := &collector{}, &collector{}
		toServer, errServer := SpawnState(n, server)
		toOther, errOther := SpawnState(n, other)
		if err := errors.Join(errServer, errOther); err != nil {
			t.Fatal(err)
		}
		var offered []int
		remove := internals{}.OnArrival(n.procs.get(toServer.PID()), func(message any) bool {
			number := message.(*collect).N
			offered = append(offered, number)
			return number%2 == 0
		})
		turns, cast := reading(n, p)
		defer turns.Close()
		turns.Last(false)

		cast(toServer.PID(), 1)
		cast(toServer.PID(), 2)
		cast(toOther.PID(), 4)
		remove()
		cast(toServer.PID(), 6)
		turns.Run()
		synctest.Wait()

		if !slices.Equal(offered, []int{1, 2}) {
			t.Errorf("offered %v, want [1 2]", offered)
		}
		if !slices.Equal(server.got, []int{1, 6}) || !slices.Equal(other.got, []int{4}) {
			t.Errorf("the server got %v and the other %v, want [1 6] and [4]", server.got, other.got)
		}
	})
}
