// SPDX-License-Identifier: Apache-2.0

package placeupgrade

import (
	"fmt"
	"math/rand/v2"

	"github.com/banyan-go/banyan/internal/test/harness"
)

func (l *Ledger) sendStockOrShip(n *harness.Node) bool {
	if rand.N(2) == 0 {
		return l.begin(n, l.newStock())
	}
	return l.begin(n, l.newShip())
}

// newStock returns a transaction with a row, a post, and a job that has a deadline and waits under a shared limit.
func (l *Ledger) newStock() *operation {
	op := l.newOperation("stock", fmt.Sprint("till-", rand.N(20)), delay())
	op.expect("stock-"+op.id, "")
	op.expect(op.key, ".late")
	return op
}

// newRefill returns such a transaction with a further job, which posts, and then waits for as long as it runs on the
// given build.
func (l *Ledger) newRefill(build string) *operation {
	op := l.newStock()
	op.query.Set("waiton", build)
	op.expect(op.key, ".posted")
	op.expect(op.key, ".refilled")
	return op
}

// newShip returns a turn that changes a protobuf state, and starts a run whose step waits under the same shared limit.
func (l *Ledger) newShip() *operation {
	op := l.newOperation("ship", fmt.Sprint("parcel-", rand.N(40)), delay())
	op.expect(op.key, ".sent")
	return op
}
