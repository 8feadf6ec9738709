// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"strings"
	"testing"

	"github.com/banyan-go/banyan/etf"
)

// Releases 6fe7244 and f29c4384 ask for shared memory after 4 MiB of fragments, and keep using TCP if it is refused.
func TestRequestForSharedMemoryIsRefused(t *testing.T) {
	old, current := heldLink(), heldLink()
	old.t.nobody.Node, current.t.port = current.peer, newFakePort("a@h")
	old.tell(etf.Atom("ring_wanted"), 1, []byte("banyan-ring-1 secret"), []byte("127.0.0.1:1"), []byte("127.0.0.1:2"))

	if _, err := newReader(current).frames(old.q.small); err != nil {
		t.Fatal(err)
	}
	const zeroAndBinary = "a\x00m"
	if got := string(current.q.small); !strings.Contains(got, "ring_sent") || !strings.Contains(got, zeroAndBinary) {
		t.Errorf("the answer is %q, want {ring_sent, 0, Why}", got)
	}
}
