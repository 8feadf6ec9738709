// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestResolveAllKeepsTheOrderOfPosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		letters := make([]DeadLetter, 1000)
		for i := 0; i < len(letters); i += 100 {
			letters[i].To = "wallet:bob"
		}
		var mu sync.Mutex
		var order []int
		began := time.Now()
		err := ResolveAll(t.Context(), letters, true, func(i int) error {
			<-time.After(time.Second - time.Duration(i)*time.Millisecond) // later letters are faster
			mu.Lock()
			defer mu.Unlock()
			order = append(order, i)
			return nil
		})
		if took := time.Since(began); err != nil || len(order) != len(letters) || took > 20*time.Second {
			t.Errorf("resolved %d in %v: %v", len(order), took, err)
		}
		if posts := slices.DeleteFunc(order, func(i int) bool { return letters[i].To == "" }); !slices.IsSorted(posts) {
			t.Errorf("order of the posts = %v", posts)
		}
	})
}

func TestResolveAllStopsAtAnError(t *testing.T) {
	refused := errors.New("refused")
	var calls atomic.Int32
	err := ResolveAll(t.Context(), make([]DeadLetter, 1000), false, func(int) error { calls.Add(1); return refused })
	if err != refused || calls.Load() > maxResolving {
		t.Errorf("%d calls, error %v", calls.Load(), err)
	}
}
