// SPDX-License-Identifier: Apache-2.0

package entityview

import (
	"context"
	"sync"
	"time"
)

// Filter is place.WorkFilter.
type Filter struct{ Name, From, Error, State string }

// Silent is a node that did not answer.
type Silent struct {
	Node string
	Err  error
}

// JobType is the sum of place.JobStats over nodes.
type JobType struct {
	Name             string
	Waiting, Running int
	Retrying         int // failed, and waiting for the next attempt
	Oldest           time.Duration
	Paused           bool
}

// Work is place.Work.
type Work struct {
	ID, From, To, Name, Payload string

	State, Node string
	Time        time.Time
	Named       string
	Attempts    int
	Error       string
}

// WorkList has the running work first, oldest first, then the waiting, then the delayed by due time.
type WorkList struct {
	List []Work
	// More is set if the limit was reached, or a node stopped its search early.
	More bool
}

// maxResolving is the number of concurrent retries or discards. The database commits them in batches.
const maxResolving = 32

// ResolveAll calls resolve concurrently for the index of each letter. With ordered, the posts from one sender to one
// receiver are resolved one after another. After the first error it starts no more calls, and returns that error.
func ResolveAll(ctx context.Context, letters []DeadLetter, ordered bool, resolve func(i int) error) error {
	var lanes [][]int
	laneOf := map[[2]string]int{}
	for i, l := range letters {
		pair := [2]string{l.From, l.To}
		if lane, ok := laneOf[pair]; ok && ordered && l.To != "" {
			lanes[lane] = append(lanes[lane], i)
			continue
		}
		laneOf[pair], lanes = len(lanes), append(lanes, []int{i})
	}

	var mu sync.Mutex
	var first error
	proceed := func(err error) bool {
		mu.Lock()
		defer mu.Unlock()
		if first == nil {
			first = err
		}
		return first == nil
	}
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxResolving)
	for _, lane := range lanes {
		slots <- struct{}{}
		if !proceed(ctx.Err()) {
			break
		}
		wg.Go(func() {
			defer func() { <-slots }()
			for _, i := range lane {
				if !proceed(resolve(i)) {
					return
				}
			}
		})
	}
	wg.Wait()
	return first
}
