// SPDX-License-Identifier: Apache-2.0

package servicetest

import (
	"context"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
)

// UseCopies sets the replication factor of the clusters of a test, which must not be parallel.
func UseCopies(t *testing.T, copies int) {
	plain := inMemory
	t.Cleanup(func() { inMemory = plain })
	inMemory = func() startDBFunc {
		start := plain()
		return func(ctx context.Context, n *banyan.Node, o db.Options) (*db.DB, error) {
			o.Copies = copies
			return start(ctx, n, o)
		}
	}
}
