// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"testing"

	"github.com/banyan-go/banyan/internal/test/needs"
)

func TestEmbedded(t *testing.T) {
	needs.Time(t)
	Run(t, Backend{})
}
