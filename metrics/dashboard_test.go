// SPDX-License-Identifier: Apache-2.0

package metrics_test

import (
	"os"
	"regexp"
	"testing"
)

// A fixed window leaves a panel empty if scrapes are as far apart, and skips data when a long time is shown.
func TestDashboardHasNoFixedWindow(t *testing.T) {
	b, err := os.ReadFile("../deploy/grafana-dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	if fixed := regexp.MustCompile(`\[\d+[smh]\]`).FindAll(b, -1); fixed != nil {
		t.Errorf("%s, where $__rate_interval belongs", fixed)
	}
}
