// SPDX-License-Identifier: Apache-2.0

package db

import (
	"testing"

	"github.com/banyan-go/banyan/db/internal/txn"
)

func TestGroupsForNodes(t *testing.T) {
	for nodes, want := range map[int]int{1: 8, 5: 8, 6: 16, 7: 16, 8: 8, 9: 16, 12: 32, 16: 16, 20: 32, 32: 32, 256: 256, 1000: 256} {
		if got := txn.Groups << levelFor(nodes); got != want {
			t.Errorf("%d nodes get %d groups, want %d", nodes, got, want)
		}
	}
}
