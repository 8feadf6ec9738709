// SPDX-License-Identifier: Apache-2.0

package ops_test

import (
	"math"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/ets"
	"github.com/banyan-go/banyan/internal/ops"
)

// The first of some named values is known, though it is zero. A number that JSON does not have is not known.
func TestJSONOfZeroAndOddValues(t *testing.T) {
	b, err := ops.JSON(struct {
		Access     ets.Access
		Owner      banyan.PID
		Odd, Great float64
	}{Access: ets.Protected, Odd: math.NaN(), Great: math.Inf(1)})
	want := `{"access":"protected","owner":null,"odd":null,"great":null}`
	if got := strings.Join(strings.Fields(string(b)), ""); got != want {
		t.Errorf("%s, %v", got, err)
	}
}
