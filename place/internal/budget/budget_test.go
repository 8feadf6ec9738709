// SPDX-License-Identifier: Apache-2.0

package budget

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
)

func fill(a *Account, p Priority) (bytes int) {
	for a.Allows(1, p) {
		a.Add(1)
		bytes++
	}
	return bytes
}

func TestStalledClassesLeaveMemory(t *testing.T) {
	p := New(1600)
	first := p.Open("a")
	got := []int{fill(first, Essential), fill(p.Open("a"), Essential), fill(p.Open("b"), Essential), fill(p.Open("c"), Spare)}
	if want := []int{800, 0, 400, 80}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	first.Close()
	first.Add(-5)
	if p.Used() != 480 {
		t.Errorf("%d bytes are used after Close, want 480", p.Used())
	}
}

func TestReservationsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(100)
		release, err := p.Reserve(t.Context(), "pages", 1000)
		if err != nil {
			t.Fatal(err)
		}
		impatient, giveUp := context.WithCancel(t.Context())
		var order []int
		for i, ctx := range []context.Context{impatient, t.Context(), t.Context()} {
			go func() {
				if release, err := p.Reserve(ctx, "pages", 20); err == nil {
					order = append(order, i)
					release()
				}
			}()
			synctest.Wait()
		}
		giveUp()
		synctest.Wait()
		release()
		synctest.Wait()
		if !slices.Equal(order, []int{1, 2}) || p.Used() != 0 {
			t.Errorf("granted %v, and %d bytes are left", order, p.Used())
		}
	})
}
