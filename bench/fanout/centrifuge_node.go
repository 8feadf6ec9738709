// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/centrifugal/centrifuge"
)

// channelKey is the context key of the channel that a connection is subscribed to, and whether that has a history.
type channelKey struct{}

type channel struct {
	name    string
	history bool
}

func channelOf(r *http.Request) channel {
	return channel{r.PathValue("room"), r.PathValue("mode") == logMode}
}

// runCentrifugeNode takes the address to listen on, and that of Redis.
func runCentrifugeNode(args []string) error {
	node, err := centrifuge.New(centrifuge.Config{})
	if err != nil {
		return err
	}
	shard, err := centrifuge.NewRedisShard(node, centrifuge.RedisShardConfig{Address: args[1]})
	if err != nil {
		return err
	}
	broker, err := centrifuge.NewRedisBroker(node, centrifuge.RedisBrokerConfig{Shards: []*centrifuge.RedisShard{shard}})
	if err != nil {
		return err
	}
	node.SetBroker(broker)
	node.OnConnecting(func(ctx context.Context, _ centrifuge.ConnectEvent) (centrifuge.ConnectReply, error) {
		c := ctx.Value(channelKey{}).(channel)
		return centrifuge.ConnectReply{
			Credentials:   &centrifuge.Credentials{},
			Subscriptions: map[string]centrifuge.SubscribeOptions{c.name: {EnableRecovery: c.history}},
		}, nil
	})
	if err := node.Run(); err != nil {
		return err
	}

	sockets := centrifuge.NewWebsocketHandler(node, centrifuge.WebsocketConfig{
		WriteTimeout:   writeTimeout,
		PingPongConfig: centrifuge.PingPongConfig{PingInterval: time.Hour, PongTimeout: time.Minute}, // the other side sends none
	})
	mux := http.NewServeMux()
	addProbes(mux)
	mux.HandleFunc("GET /socket/{mode}/{room}", func(w http.ResponseWriter, r *http.Request) {
		sockets.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), channelKey{}, channelOf(r))))
	})
	mux.HandleFunc("POST /publish/{mode}/{room}", func(w http.ResponseWriter, r *http.Request) {
		var options []centrifuge.PublishOption
		c := channelOf(r)
		if c.history {
			options = append(options, centrifuge.WithHistory(1000, time.Hour))
		}
		body, err := io.ReadAll(r.Body)
		if err == nil {
			_, err = node.Publish(c.name, body, options...)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
	return http.ListenAndServe(args[0], mux)
}
