// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"iter"
)

const (
	pipelineItems = 32
	pipelineBytes = 32 << 20
)

// pipeline runs work concurrently on items, and passes the results to finish in the order of the items.
type pipeline[T, R any] struct {
	size   func(T) int // optional: the memory that an item holds
	work   func(context.Context, T) R
	finish func(T, R) error // runs on the goroutine of run
}

// run keeps at most pipelineItems in flight, and fewer if they exceed pipelineBytes. An error from finish cancels the
// work in flight; after an error from items, that work is finished first. No goroutine outlives run.
func (p pipeline[T, R]) run(ctx context.Context, items iter.Seq2[T, error]) error {
	type pending struct {
		item   T
		size   int
		result chan R
	}
	var queue []pending
	held := 0
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for _, q := range queue {
			<-q.result
		}
	}()
	shrink := func(length int) error {
		for len(queue) > length || held > pipelineBytes {
			q := queue[0]
			queue[0] = pending{}
			queue, held = queue[1:], held-q.size
			if err := p.finish(q.item, <-q.result); err != nil {
				return err
			}
		}
		return nil
	}
	for item, err := range items {
		if err != nil {
			if earlier := shrink(0); earlier != nil {
				return earlier
			}
			return err
		}
		q := pending{item: item, result: make(chan R, 1)}
		if p.size != nil {
			q.size = p.size(item)
		}
		go func() { q.result <- p.work(ctx, item) }()
		queue, held = append(queue, q), held+q.size
		if err := shrink(pipelineItems - 1); err != nil {
			return err
		}
	}
	return shrink(0)
}
