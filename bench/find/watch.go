// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

const (
	rounds    = 5
	roundTime = 3 * time.Second
	// sampled is which share of the watchers records its deliveries.
	sampled = 50
)

// measureWatch writes to one key with and without watchers, in turns.
func measureWatch(nodes []context.Context, watchers, writers int) error {
	var alone, watched []float64
	var p99 []time.Duration
	for round := range rounds {
		rate, _, err := watchRound(nodes, fmt.Sprint("alone", round), 0, writers)
		if err != nil {
			return err
		}
		alone = append(alone, rate)
		rate, delays, err := watchRound(nodes, fmt.Sprint("watched", round), watchers, writers)
		if err != nil {
			return err
		}
		watched, p99 = append(watched, rate), append(p99, quantile(delays, 0.99))
	}
	fmt.Printf("%d writers, %d watchers: %.0f writes/s, %.0f without watchers (%.2f); p99 from commit to delivery %v\n",
		writers, watchers, quantile(watched, 0.5), quantile(alone, 0.5), quantile(watched, 0.5)/quantile(alone, 0.5),
		quantile(p99, 0.5).Round(100*time.Microsecond))
	return nil
}

type delivery struct {
	cents int64
	at    time.Time
}

// watchRound returns the writes per second, and for each write and sampled watcher the time from its acknowledgement
// until the watcher had that state or a later one.
func watchRound(nodes []context.Context, key string, watchers, writers int) (rate float64, delays []time.Duration, err error) {
	var mu sync.Mutex
	fail := func(e error) {
		mu.Lock()
		defer mu.Unlock()
		err = cmp.Or(err, e)
	}
	const last = 1 << 40 // the deposit that ends the watchers
	var ready, watching, writing sync.WaitGroup
	seen := make([][]delivery, watchers)
	for i := range watchers {
		ready.Add(1)
		watching.Go(func() {
			first := sync.OnceFunc(ready.Done)
			defer first()
			for w, err := range wallets.Watch(nodes[i%len(nodes)], key) {
				first()
				if err != nil {
					fail(err)
				} else if w != nil && i%sampled == 0 {
					seen[i] = append(seen[i], delivery{w.Cents, time.Now()})
				}
				if w != nil && w.Cents >= last {
					return
				}
			}
		})
	}
	ready.Wait()
	committed, end := map[int64]time.Time{}, time.Now().Add(roundTime)
	for i := range writers {
		writing.Go(func() {
			for time.Now().Before(end) {
				cents, err := banyan.Call(nodes[i%len(nodes)], wallets.Of(key), deposit{Cents: 1})
				now := time.Now()
				fail(err)
				mu.Lock()
				committed[cents] = now
				mu.Unlock()
			}
		})
	}
	writing.Wait()
	if _, err := banyan.Call(nodes[0], wallets.Of(key), deposit{Cents: last}); err != nil {
		return 0, nil, err
	}
	watching.Wait()
	for _, list := range seen {
		next := int64(1)
		for _, d := range list {
			for ; next <= min(d.cents, int64(len(committed))); next++ {
				delays = append(delays, d.at.Sub(committed[next]))
			}
		}
	}
	return float64(len(committed)) / roundTime.Seconds(), delays, err
}
