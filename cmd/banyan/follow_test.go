// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// Who follows gets each thing once: also of a node whose clock is behind or that was silent, and after a lost link.
func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		answers := []string{"b1 a4 a6", "a4 a6 a8", "", "b1 b2 b3 a4 a6 a7 a8"} // nodes and seconds
		var got []string
		var remarks strings.Builder
		err := feed[string]{
			ask: func(context.Context, int) (list []string, _ []ops.Failure, err error) {
				if len(answers) == 0 {
					cancel()
					return nil, nil, ctx.Err()
				}
				list, answers = strings.Fields(answers[0]), answers[1:]
				if len(list) == 0 {
					err = banyan.ErrNoConnection
				}
				return list, nil, err
			},
			when:  func(s string) (banyan.Atom, time.Time) { return banyan.Atom(s[:1]), time.Unix(int64(s[1]), 0) },
			print: func(list []string, _ bool) error { got = append(got, list...); return nil },
		}.run(ctx, &remarks, 1, true)
		if err != nil || strings.Join(got, " ") != "a6 a8 b2 b3 a7" || strings.Count(remarks.String(), "retrying") != 1 {
			t.Errorf("%v, %v, %s", got, err, &remarks)
		}
	})
}
