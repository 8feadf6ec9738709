// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"iter"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/pubsub"
)

// Activity says that a user is typing, or what the assistant has written so far. It is not stored. Each one replaces
// the last, so it does not matter if one is lost.
type Activity struct{ User, Draft string }

var (
	activity = pubsub.NewTopics[Activity]("activity")
	online   = pubsub.NewPresence[struct{}]("online")
)

// attend shows a member as online in a room, and returns its activities, until ctx is done.
func attend(ctx context.Context, room, user string) (iter.Seq2[Activity, error], error) {
	if _, err := banyan.Call(ctx, rooms.Of(room), Unread{User: user}); err != nil { // only members get an answer
		return nil, err
	}
	if _, err := online.Join(ctx, room, user, struct{}{}); err != nil {
		return nil, err
	}
	subscription, err := activity.Subscribe(ctx, room)
	if err != nil {
		return nil, err
	}
	return subscription.All(), nil
}

// onlineCount yields the number of open sockets in a room. A list of names would cost each viewer of a large room a
// copy.
func onlineCount(ctx context.Context, room string) iter.Seq2[int, error] {
	return func(yield func(int, error) bool) {
		for snapshot, err := range online.Watch(ctx, room) {
			if err != nil || !yield(snapshot.Len(), nil) {
				return
			}
		}
	}
}

type Typing struct{ User string }

func (Typing) ReadOnly() bool { return true }

func (m Typing) Call(r *Room, self *banyan.Self) (bool, error) {
	if _, err := r.member(m.User); err != nil {
		return false, err
	}
	return true, activity.Publish(self, place.Key(self), Activity{User: m.User})
}
