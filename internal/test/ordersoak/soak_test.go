// SPDX-License-Identifier: Apache-2.0

//go:build linux

package ordersoak

import (
	"os"
	"testing"

	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/service"
)

func TestMain(m *testing.M) {
	if IsNode() {
		service.Main("orders", Parts...)
		return
	}
	os.Exit(m.Run())
}

func TestOrderSoak(t *testing.T) {
	needs.Nightly(t)
	if Isolate(t) {
		Run(t)
	}
}
