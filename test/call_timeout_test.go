// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// The longest duration, as supervisor.Infinity is, stands for never.
func TestLongestTimeout(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		<-time.After(time.Minute)
		_, ref := spawnLab(t, n)
		if _, err := banyan.Call(outside(n), ref, sleepFor(time.Second), banyan.Timeout(math.MaxInt64)); err != nil {
			t.Error("Timeout:", err)
		}
		if _, err := banyan.Call(banyan.Within(outside(n), math.MaxInt64), ref, sleepFor(time.Second)); err != nil {
			t.Error("Within:", err)
		}
	})
}

// So does a context's deadline that is centuries away: the node's default does not take its place.
func TestFarthestDeadline(t *testing.T) {
	bubble(t, func(t *testing.T, n *banyan.Node) {
		<-time.After(time.Minute)
		_, ref := spawnLab(t, n)
		ctx, cancel := context.WithTimeout(outside(n), math.MaxInt64)
		defer cancel()
		if _, err := banyan.Call(ctx, ref, sleepFor(6*time.Second)); err != nil {
			t.Error(err)
		}
	})
}
