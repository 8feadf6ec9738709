// SPDX-License-Identifier: Apache-2.0

package metrics

import "github.com/banyan-go/banyan/internal/live"

var (
	httpStreams   = desc("http_streams", "Open WebSockets and event streams of the service's routes.", "type")
	subscriptions = desc("subscriptions", "Watchers of states, followers of logs and subscribers of topics on this node.", "type")
	topics        = desc("pubsub_topics", "Topics that have subscribers on this node.")
	present       = desc("presence_members", "Members that have joined a presence topic on this node.")
)

func (c *collector) streams(out sink) {
	open := live.Of(c.node)
	out.gauge(httpStreams, float64(open.Sockets.Load()), "socket")
	out.gauge(httpStreams, float64(open.EventStreams.Load()), "events")
	out.gauge(subscriptions, float64(open.Watchers.Load()), "watch")
	out.gauge(subscriptions, float64(open.Followers.Load()), "follow")
	out.gauge(subscriptions, float64(open.Subscribers.Load()), "topic")
	out.gauge(topics, float64(open.Topics.Load()))
	out.gauge(present, float64(open.Members.Load()))
}
