// SPDX-License-Identifier: Apache-2.0

package simnet_test

import (
	"net"
	"slices"
	"testing"

	"github.com/banyan-go/banyan/internal/simnet"
)

func TestObserve(t *testing.T) {
	bubble(t, func(t *testing.T, n *simnet.Network) {
		a, b := pair(t, n)
		socket, err := n.Host("b").ListenPacket(":0")
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		simnet.Observe(n.Host("a"), func(_, _ net.Addr, data []byte) { got = append(got, string(data)) })
		write(t, a, "request")
		read(t, b, "request")
		write(t, b, "reply")
		if _, err := socket.WriteTo([]byte("packet"), simnet.Addr("nowhere:1")); err != nil {
			t.Fatal(err)
		}
		if want := []string{"request", "reply", "packet"}; !slices.Equal(got, want) {
			t.Errorf("observed %q, want %q", got, want)
		}
	})
}
