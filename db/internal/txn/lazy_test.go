// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"testing"

	"github.com/banyan-go/banyan/db/internal/proof/samples"
)

func TestStoredFormOfLazyEntry(t *testing.T) {
	e := Entry{Kind: KindCommit, Seq: 300, Low: 2, At: 1 << 40, Level: 255, Writes: []Write{{Key: append(Prefix(1, 2), 'k'), Value: []byte("v")}}}
	if IsLazy(e.Append(nil)) {
		t.Error("an entry without the flag is lazy")
	}
	e.Lazy = true
	stored := samples.Check(t, "lazy entry", e.Append(nil))
	if back, err := Decode(stored); err != nil || !back.Lazy || back.Level != e.Level || back.Commit || !IsLazy(stored) {
		t.Errorf("the entry is read as %+v, %v", back, err)
	}
	if IsLazy(nil) || IsLazy(stored[:20]) {
		t.Error("a truncated entry is lazy")
	}
}
