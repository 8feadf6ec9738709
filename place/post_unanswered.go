// SPDX-License-Identifier: Apache-2.0

package place

import (
	"maps"
	"sync"
	"time"

	"github.com/banyan-go/banyan/place/internal/store"
)

// The sender of a post repeats a delivery as soon as it has timed out, while the handler may still be running. If that
// handler then asks for a delay, the repeat gets this answer and does not run the handler again. Any other error is
// dropped, even a permanent one, because the timeout may have caused it, and the repeat has more time.
//
// A handler that always hangs must still use up its attempts. So its error is also kept once it has run for hangingTime
// in all. Time in the mailbox does not count, or the posts behind a hanging one would fail with it.
//
// A sender whose shard moves does not record the answer either. So each failure is kept for a moment, and the first
// attempt of the next holder gets it, unless that has it already.

const (
	// moveTime is how long a failure is kept for the next holder of the sender.
	moveTime = time.Minute
	// hangingTime is reached in the first attempt whose timeout can grow no further.
	hangingTime = 2 * lastDeliveryTime
	// unansweredLife allows for a repeat that waits behind other posts that hang.
	unansweredLife = 6 * lastDeliveryTime
)

// unansweredPosts has the posts that have failed after the timeout of their delivery. It belongs to a tenure, because
// another message can end the activation before the repeat arrives.
type unansweredPosts struct {
	mu      sync.Mutex
	byID    map[store.Delivery]*unansweredPost
	pruneAt int
}

type unansweredPost struct {
	failure error         // for the repeat, or nil if that is to run the handler
	spent   time.Duration // by the handler in late failures, less lastDeliveryTime for each that has counted
	// answered is a failure that the sender has been told, after an attempt whose postCall.Failed was since.
	answered error
	since    int64
	expires  time.Time // nothing reports that the post is finished
}

// add records the late failure of a handler that has run for the given time.
func (u *unansweredPosts) add(id store.Delivery, failure error, took time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	p := u.entry(id)
	p.expires = time.Now().Add(unansweredLife)
	if verdict := answerOf(failure); verdict.After > 0 && !verdict.Permanent {
		p.failure = failure
		return
	}
	p.spent += took
	if p.spent >= hangingTime {
		p.failure = failure
		p.spent -= lastDeliveryTime
	}
}

// addAnswered records a failure that is in time.
func (u *unansweredPosts) addAnswered(m postCall, failure error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	p := u.entry(m.delivery())
	p.answered, p.since = failure, m.Failed
	p.expires = later(p.expires, time.Now().Add(moveTime))
}

// entry returns that of a post, which it adds if necessary. With mu held.
func (u *unansweredPosts) entry(id store.Delivery) *unansweredPost {
	if p := u.byID[id]; p != nil {
		return p
	}
	if u.byID == nil {
		u.byID = map[store.Delivery]*unansweredPost{}
	}
	if len(u.byID) > u.pruneAt {
		maps.DeleteFunc(u.byID, func(_ store.Delivery, p *unansweredPost) bool { return time.Now().After(p.expires) })
		u.pruneAt = 2*len(u.byID) + 16
	}
	u.byID[id] = &unansweredPost{}
	return u.byID[id]
}

// has reports whether an attempt at a post has failed here lately.
func (u *unansweredPosts) has(id store.Delivery) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.byID[id] != nil
}

// take returns and forgets the failure that the repeat of a post is to get, or returns nil.
func (u *unansweredPosts) take(m postCall) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	p := u.byID[m.delivery()]
	if p == nil || time.Now().After(p.expires) {
		return nil
	}
	failure := p.failure
	if failure == nil && m.Inherited && m.Failed == p.since {
		failure = p.answered
	}
	p.failure, p.answered = nil, nil
	return failure
}
