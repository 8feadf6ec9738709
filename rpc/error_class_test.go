// SPDX-License-Identifier: Apache-2.0

package rpc

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/failure"
)

func TestErrorKeepsItsClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		s := New()
		fail := Func1("t", "fail", func(_ context.Context, format string) (OK, error) {
			return OK{}, fmt.Errorf(format, syscall.ECONNRESET)
		})
		if err := s.Register(fail); err != nil {
			t.Fatal(err)
		}
		if err := s.Start(c.Node("b@sim")); err != nil {
			t.Fatal(err)
		}
		for format, want := range map[string]failure.Class{"read: %w": failure.Unavailable, "read: %v": failure.Refusal} {
			_, err := Call[OK](c.Node("a@sim").Context(t.Context()), "b@sim", "t", "fail", format)
			if got := errclass.ClassOf(err); err == nil || got != want {
				t.Errorf("%q: got %v of class %d, want class %d", format, err, got, want)
			}
		}
	})
}
