// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

// measurePages times the first hundred results at a tenth of the keys, and at all of them.
func measurePages(ctx context.Context, keys int) error {
	stored := 0
	for _, n := range []int{keys / 10, keys} {
		if err := create(ctx, stored, n); err != nil {
			return err
		}
		stored = n
		time.Sleep(5 * time.Second) // compactions end
		byKey, err := firstPage(wallets.Keys(ctx, ""))
		if err != nil {
			return err
		}
		byIndex, err := firstPage(byCents.From(ctx, 0))
		if err != nil {
			return err
		}
		began := time.Now()
		count, err := wallets.Count(ctx)
		if err != nil || count != n {
			return fmt.Errorf("counted %d of %d keys: %v", count, n, err)
		}
		fmt.Printf("%d keys: first page of Keys %v, of the index %v; Count %v\n", n, byKey, byIndex, time.Since(began).Round(time.Millisecond))
	}
	return nil
}

func create(ctx context.Context, from, to int) error {
	errs := make([]error, 512)
	var work sync.WaitGroup
	for i := range errs {
		work.Go(func() {
			for key := from + i; key < to && errs[i] == nil; key += len(errs) {
				m := deposit{Cents: 1 + rand.Int64N(1e6), Exit: true}
				_, errs[i] = banyan.Call(ctx, wallets.Of(fmt.Sprint("user", key)), m, banyan.Timeout(time.Minute))
			}
		})
	}
	work.Wait()
	return cmp.Or(errs...)
}

// firstPage returns the median time for a hundred results.
func firstPage[T any](results iter.Seq2[T, error]) (time.Duration, error) {
	var times []time.Duration
	for range 101 {
		began, n := time.Now(), 0
		for _, err := range results {
			if err != nil {
				return 0, err
			}
			n++
			if n == 100 {
				break
			}
		}
		times = append(times, time.Since(began))
	}
	return quantile(times, 0.5).Round(10 * time.Microsecond), nil
}
