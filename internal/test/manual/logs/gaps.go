// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan/place"
)

var progress = place.Log[string]("progress", place.Keep(time.Hour))

// View shows the progress of a task.
type View interface {
	Add(line string)
	Clear()
}

func showProgress(ctx context.Context, key string, view View) error {
	for {
		for e, err := range progress.Follow(ctx, key, "") {
			if errors.Is(err, place.ErrGap) {
				view.Clear()
				break
			}
			if err != nil {
				return err
			}
			view.Add(e.Entry)
		}
	}
}

var _ = showProgress
