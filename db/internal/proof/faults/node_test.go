// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/db"
)

func TestRetryLeave(t *testing.T) {
	for _, test := range []struct {
		name    string
		failure error
		lasts   time.Duration
		want    error
	}{
		{"refused during a fault", db.ErrNeeded, 10 * time.Second, nil},
		{"refused long after a fault", db.ErrNeeded, 2 * time.Minute, db.ErrNeeded},
		{"failed disk", db.ErrDead, time.Second, db.ErrDead},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			err := retryLeave(t.Context(), func(context.Context) error {
				if time.Since(start) < test.lasts {
					return test.failure
				}
				return nil
			})
			if !errors.Is(err, test.want) {
				t.Errorf("%s: got %v, want %v", test.name, err, test.want)
			}
		})
	}
}
