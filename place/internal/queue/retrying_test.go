// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"slices"
	"testing"
	"time"
)

func (h *holder) retrying() (sum int) {
	h.Retrying(func(job string, n int) {
		expect(h.t, "job type", job, jobType)
		sum += n
	})
	return sum
}

func TestRetriesAreCountedUntilDue(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		h.add(append(jobs("a", 4), delayed(job("scheduled", "b"), time.Hour))...)
		offered := h.host.takeAll()
		replace := func(i, attempts int, wait time.Duration, as Succession) {
			item := delayed(offered[i].Item, wait)
			item.Attempts = attempts
			h.Replace(offered[i], item, as)
		}
		replace(0, 1, 10*time.Minute, AsRetry)
		replace(1, 3, time.Minute, AsRetry)
		replace(2, 0, time.Minute, AsRetry) // it has asked to run later
		replace(3, 9, time.Minute, AsDead)
		expect(t, "after the failures", h.retrying(), 2)
		pass(2 * time.Minute)
		expect(t, "after the first retry is due", h.retrying(), 1)
		pass(10 * time.Minute)
		expect(t, "after both are due", h.retrying(), 0)
	})
}

func TestRetryCountIsBounded(t *testing.T) {
	withDatabase(t, func(t *testing.T, d *database) {
		h := d.start()
		item := delayed(job("a", "a"), time.Minute)
		item.Attempts = 1
		h.mu.Lock()
		h.queue(item.Queue()).retries = slices.Repeat(dueTimes{item.Due}, maxRetrying)
		h.countRetry(item)
		h.mu.Unlock()
		expect(t, "at the limit", h.retrying(), maxRetrying)
	})
}
