// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"container/heap"

	"github.com/banyan-go/banyan/place/internal/store"
)

// A job that waits for a retry is on disk only, among the delayed items. To count such jobs without a scan, the outbox
// remembers when the retries that it has scheduled are due. An entry expires at that time, so the count cannot drift,
// whatever happens to the row. Retries that an earlier holder has scheduled are not counted.

// maxRetrying limits the entries of one job type in a shard.
const maxRetrying = 100_000

// dueTimes is a min-heap of Unix times in microseconds.
type dueTimes []int64

func (h dueTimes) Len() int           { return len(h) }
func (h dueTimes) Less(i, j int) bool { return h[i] < h[j] }
func (h dueTimes) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *dueTimes) Push(due any)      { *h = append(*h, due.(int64)) }

func (h *dueTimes) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// expire removes the times up to now.
func (h *dueTimes) expire(now int64) {
	for len(*h) > 0 && (*h)[0] <= now {
		heap.Pop(h)
	}
	if len(*h) == 0 {
		*h = nil // frees the array after an outage
	}
}

// countRetry counts a job until it is due, unless it only polls and has never failed. With mu held.
func (c *Outbox) countRetry(job store.Item) {
	if job.Attempts == 0 && job.BlockedSince == 0 {
		return
	}
	q := c.queue(job.Queue())
	times := &q.retries
	if job.BlockedSince != 0 {
		times = &q.blocked
	}
	times.expire(c.cfg.Clock.Now().UnixMicro())
	if len(*times) < maxRetrying {
		heap.Push(times, job.Due)
	}
}

// countBlocked returns the number of jobs in a queue that wait, and are not due. With mu held.
func (c *Outbox) countBlocked(q *queueState) int {
	now := c.cfg.Clock.Now().UnixMicro()
	q.blocked.expire(now)
	q.hastened.expire(now)
	return max(len(q.blocked)-len(q.hastened), 0)
}

// Retrying calls add, with the lock held, with numbers whose sums are the jobs of each type that wait for a retry.
func (c *Outbox) Retrying(add func(job string, n int)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.cfg.Clock.Now().UnixMicro()
	for id, q := range c.queues {
		q.retries.expire(now)
		if len(q.retries) > 0 {
			add(id.Job, len(q.retries))
		}
	}
}
