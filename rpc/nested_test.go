// SPDX-License-Identifier: Apache-2.0

package rpc

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/banyantest"
)

// ErrSystemLimit and ErrNoServer say that the function did not run. One that hands them on from a call of its own did.
func TestRefusalOfAnInnerCallIsNoWordOnTheCall(t *testing.T) {
	for _, refusal := range []error{ErrSystemLimit, ErrNoServer} {
		synctest.Test(t, func(t *testing.T) {
			c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
			start(t, c.Node("b@sim"), Func1("t", "relay", func(_ context.Context, wrap bool) (OK, error) {
				if wrap {
					return OK{}, fmt.Errorf("charged, but not shipped: %w", refusal)
				}
				return OK{}, refusal
			}))
			ctx := c.Node("a@sim").Context(t.Context())
			for _, wrap := range []bool{false, true} {
				_, err := Call[OK](ctx, "b@sim", "t", "relay", wrap)
				if e := (*Error)(nil); !errors.As(err, &e) || errors.Is(err, refusal) {
					t.Errorf("%v: want an exception that is not %q", err, refusal)
				}
			}
		})
	}
}
