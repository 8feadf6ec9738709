// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"testing"

	"github.com/banyan-go/banyan/service/servicetest"
)

func TestSkipInsideRunSkipsTheTest(t *testing.T) {
	var inner *testing.T
	t.Run("skips", func(t *testing.T) {
		inner = t
		servicetest.Run(t, 1, func(*servicetest.Cluster) { t.Skip("on purpose") })
		t.Error("the test has continued")
	})
	if !inner.Skipped() {
		t.Error("the test was not skipped")
	}
}
