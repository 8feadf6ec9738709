// SPDX-License-Identifier: Apache-2.0

package global_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/global"
)

// Who gives up waiting for a lock leaves nothing behind that counts against MaxLocks, or goes on trying.
func TestCancelledWaitForALockLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSimOf(t, 1, global.Config{MaxLocks: 3}, "a@sim").ctx["a@sim"]
		id := global.ID{Resource: "stock"}
		if _, err := global.SetLock(a, id); err != nil {
			t.Fatal(err)
		}
		for range 10 {
			request, cancel := context.WithCancel(a)
			time.AfterFunc(50*time.Millisecond, cancel)
			if _, err := global.SetLock(request, id); !errors.Is(err, context.Canceled) {
				t.Fatal(err)
			}
			pass(time.Millisecond)
		}
		if _, err := global.SetLock(a, global.ID{Resource: "till"}); err != nil {
			t.Error(err)
		}
	})
}
