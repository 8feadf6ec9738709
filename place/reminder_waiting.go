// SPDX-License-Identifier: Apache-2.0

package place

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/retry"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A reminder that waits is stored with its entity, where an operator would not find it. So its node lists it like a
// post of the entity to itself.

const maxWaitingReminders = 1000

// waitingReminders has the reminders whose last attempt on this node has ended in waiting.
type waitingReminders struct {
	mu    sync.Mutex // a leaf
	byKey map[string]waitingReminder
}

type waitingReminder struct {
	ops.Work
	until time.Time // when it stops counting, since it may have been canceled or moved
}

// note records that a reminder is retried after wait.
func (w *waitingReminders) note(a *activation, r store.Reminder, cause string, wait time.Duration) {
	item := reminderItem(a.d.name, a.key, store.Address{}, r, time.Time{})
	item.Named, _ = splitReminder(r)
	item.Error = cause
	listed := waitingReminder{describeWork(item, ops.WorkWaiting), time.Now().Add(wait + retry.FirstBlockedPause)}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byKey == nil {
		w.byKey = map[string]waitingReminder{}
	}
	if len(w.byKey) < maxWaitingReminders {
		w.byKey[a.reminderKey(r)] = listed
	}
}

func (w *waitingReminders) forget(key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.byKey, key)
}

func (w *waitingReminders) list() (list []ops.Work) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(w.byKey, func(_ string, r waitingReminder) bool { return r.until.Before(now) })
	for _, key := range slices.Sorted(maps.Keys(w.byKey)) {
		list = append(list, w.byKey[key].Work)
	}
	return list
}
