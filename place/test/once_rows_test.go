// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"fmt"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// A keyed transfer is a call and a nested call. Each stores one receipt, which has a second row for its detail.
func TestRowsOfKeyedTransfers(t *testing.T) {
	const transfers = 100
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for range 2 { // the repeats store nothing
			for i := range transfers {
				_, err := banyan.Call(c.On(0), funds.Of("ann"), deposit{Cents: 1, Via: "bob"}, place.Once(fmt.Sprint(i)))
				must(t, err)
			}
		}
		must(t, hasCents(c, funds.Of("bob"), transfers))
		t.Logf("%d rows in all", familyRows(t, c, "entities/fund"))
		if got, want := familyRows(t, c, "entities/fund", "receipt"), 4*transfers; got != want {
			t.Errorf("%d rows of receipts, want %d", got, want)
		}
	}, funds)
}
