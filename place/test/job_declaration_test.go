// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestJobNameDeclaredTwice(t *testing.T) {
	first := place.Jobs("twice", func(context.Context, int) error { return nil })
	second := place.Jobs("twice", func(context.Context, string) error { return nil })
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		if err := c.Update(0, reserve, first, second); err == nil || !strings.Contains(err.Error(), `job "twice" is declared twice`) {
			t.Errorf("start with two jobs of one name: %v", err)
		}
		must(t, c.Update(0, reserve, second, second)) // one declaration may be listed again
	}, reserve, first)
}
