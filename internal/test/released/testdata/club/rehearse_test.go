// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/released/archive"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The rehearsal starts at the newest increment, so the jobs and the children of the workflows are not due yet.
func TestRehearse(t *testing.T) {
	checking = true
	backups := filepath.Join(archive.Unpack(t, "stores-00f144bd.tgz", "service.backups"), "service.backups")
	servicetest.Rehearse(t, backups, time.Hour, nil, []any{members, dues, feed, nap, renewal})
	for i := range keys {
		if _, ok := billed.Load(i); !ok {
			t.Errorf("the stored job of %s did not run", key(i))
		}
	}
	if stepsAgain.Load() != 0 || stray.Load() != 0 {
		t.Errorf("%d stored steps ran again, and %d canceled jobs ran", stepsAgain.Load(), stray.Load())
	}
}
