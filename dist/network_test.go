// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"net"
	"testing"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// A node that listens at 127.0.0.1 is found by the other loopbacks that the name of its machine may stand for, and by
// no address that somebody means.
func TestOwnLoopbacks(t *testing.T) {
	l, err := TCP{}.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	for host, want := range map[string]bool{"127.0.0.1": true, "127.0.1.1": true, "localhost": true, "127.0.0.2": false} {
		t.Run(host, func(t *testing.T) {
			if host != "localhost" {
				needs.Loopback(t, host)
			}
			c, err := TCP{}.Dial(t.Context(), net.JoinHostPort(host, port))
			if err == nil {
				c.Close()
			}
			if (err == nil) != want {
				t.Errorf("%s: %v", host, err)
			}
		})
	}
}
