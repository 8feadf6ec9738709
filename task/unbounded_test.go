// SPDX-License-Identifier: Apache-2.0

package task_test

import (
	"context"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/banyan-go/banyan/task"
)

// The greatest number is how Go says "all at once".
func TestStreamWithTheGreatestConcurrency(t *testing.T) {
	bubble(t, func(r *rig) {
		ctx, cancel := context.WithTimeout(r.ctx, time.Minute)
		defer cancel()
		items := []int{1, 2, 3}
		same := func(_ context.Context, i int) (int, error) { return i, nil }
		var got []int
		for v, err := range task.Stream(ctx, r.n, slices.Values(items), same, task.MaxConcurrency(math.MaxInt)) {
			if err != nil {
				t.Error(err)
			}
			got = append(got, v)
		}
		if !slices.Equal(got, items) {
			t.Error(got)
		}
	})
}
