// SPDX-License-Identifier: Apache-2.0

package place

import (
	"testing"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

func FuzzParseStamp(f *testing.F) {
	f.Add((&stamp{sort: stampOnce, id: "key", fingerprint: fingerprint{digest: digestOf("message")}, ttl: time.Second}).encode())
	f.Add((&stamp{sort: stampNumbered, resent: true, caller: 1, seq: 9, window: store.Window{Floor: 7, Open: []uint64{3}}}).encode())
	f.Add((&stamp{sort: stampNumbered, caller: 1, seq: 9, window: store.Window{Floor: 9}, acks: []uint64{8, 2}}).encode())
	f.Fuzz(func(t *testing.T, text string) {
		s, err := parseStamp(text)
		if err != nil {
			return
		}
		if again, err := parseStamp(s.encode()); err != nil || again.encode() != s.encode() || again.receiptID() != s.receiptID() {
			t.Errorf("%+v reads back as %+v, %v", s, again, err)
		}
	})
}
