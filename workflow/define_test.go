// SPDX-License-Identifier: Apache-2.0

package workflow_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/workflow"
)

func TestDefineRefusesValuesWithUnexportedFields(t *testing.T) {
	type quote struct {
		Cents  int
		coupon string
	}
	for want, define := range map[string]func(){
		"its input": func() {
			workflow.Define("refused", func(_ *workflow.Run, q quote) (string, error) { return q.coupon, nil })
		},
		"its result": func() {
			workflow.Define("refused", func(*workflow.Run, int) ([]quote, error) { return nil, nil })
		},
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) || !strings.Contains(got, "coupon") {
					t.Errorf("got %q, want a panic that names %s and the field", got, want)
				}
			}()
			define()
		}()
	}
}
