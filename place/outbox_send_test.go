// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

func TestLateErrorOfAHandlerCountsAsTimeout(t *testing.T) {
	past, future := time.Now(), time.Now().Add(time.Hour)
	if err, ok := timeoutIfLate(context.DeadlineExceeded, past).(*banyan.OpError); !ok || !errors.Is(err, banyan.ErrTimeout) {
		t.Errorf("after the deadline: got %v, want the sender's timeout", err)
	}
	if err := timeoutIfLate(context.DeadlineExceeded, future); err != context.DeadlineExceeded {
		t.Errorf("before the deadline: got %v, want the handler's error", err)
	}
	if err := timeoutIfLate(nil, past); err != nil {
		t.Errorf("a late success: got %v", err)
	}
}
