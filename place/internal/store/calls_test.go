// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"testing"
)

func FuzzDecodeCalls(f *testing.F) {
	f.Add(Calls{{ID: 1, Expires: 2, Window: Window{Floor: 5, Open: []uint64{3}}, Replies: []Reply{{3, []byte("v1")}}}}.encode())
	f.Add(Receipt{Expires: 1, Digest: "digest", Outcome: []byte("v1")}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decodeReceipt(Row{Value: b}) // must not panic
		c, err := decodeCalls(b)
		if err != nil {
			return
		}
		if again, err := decodeCalls(c.encode()); err != nil || !bytes.Equal(again.encode(), c.encode()) {
			t.Errorf("%v reads back as %v, %v", c, again, err)
		}
	})
}
