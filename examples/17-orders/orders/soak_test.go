// SPDX-License-Identifier: Apache-2.0

package orders

import (
	"os"
	"testing"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/ordersoak"
	"github.com/banyan-go/banyan/service"
)

func TestMain(m *testing.M) {
	if ordersoak.IsNode() {
		service.Main("orders", Parts...)
		return
	}
	os.Exit(m.Run())
}

func TestOrderSoak(t *testing.T) {
	needs.Nightly(t)
	ordersoak.Run(t)
}
