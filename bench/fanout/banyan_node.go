// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"cmp"
	"context"
	"io"
	"iter"
	"net/http"
	"time"

	"github.com/coder/websocket"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/pubsub"
	"github.com/banyan-go/banyan/service"
)

// Like centrifuge, the service passes on JSON that it does not parse.
var (
	topics  = pubsub.NewTopics[string]("room")
	history = place.Log[string]("history", place.Keep(time.Hour))
	rooms   = place.Entities("room", newRoom, place.Transactional(), history)
)

type room struct{ Messages int }

func newRoom(context.Context, *banyan.Self) (*room, error) { return &room{}, nil }

type say struct{ JSON string }

func (m say) Call(r *room, self *banyan.Self) (bool, error) {
	r.Messages++
	return true, history.Append(self, m.JSON)
}

func init() { banyan.RegisterCall[say]("%say") }

func runBanyanNode(args []string) error {
	return service.Run(context.Background(), "fanout", args, rooms, service.HTTP(func(*service.Service) http.Handler {
		mux := http.NewServeMux()
		addProbes(mux)
		mux.Handle("POST /publish/{mode}/{room}", service.Handle(publish))
		mux.HandleFunc("GET /socket/{mode}/{room}", socket)
		return mux
	}))
}

func publish(r *http.Request) (bool, error) {
	body, err := io.ReadAll(r.Body)
	switch {
	case err != nil:
		return false, err
	case r.PathValue("mode") == pubsubMode:
		return true, topics.Publish(r.Context(), r.PathValue("room"), string(body))
	}
	return banyan.Call(r.Context(), rooms.Of(r.PathValue("room")), say{string(body)})
}

func socket(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := service.UntilDrain(r.Context())
	defer cancel()
	conn, err := websocket.Accept(w, r, nil)
	if err != nil {
		return // Accept has responded
	}
	defer conn.Close(websocket.StatusServiceRestart, "connect again")
	context.AfterFunc(conn.CloseRead(r.Context()), cancel)
	room := r.PathValue("room")
	if r.PathValue("mode") == logMode {
		entries := history.Follow(ctx, room, cmp.Or(r.FormValue("after"), place.Last(1000)))
		forward(conn, entries, func(frame []byte, e place.Logged[string]) []byte {
			frame = append(append(frame, `{"cursor":"`...), e.Cursor...)
			return append(append(append(frame, `","data":`...), e.Entry...), '}')
		})
	} else if subscription, err := topics.Subscribe(ctx, room); err == nil {
		forward(conn, subscription.All(), func(frame []byte, message string) []byte { return append(frame, message...) })
	}
}

func forward[T any](conn *websocket.Conn, messages iter.Seq2[T, error], encode func([]byte, T) []byte) {
	stalled := time.AfterFunc(time.Hour, func() { _ = conn.CloseNow() }) // it may be closed already
	stalled.Stop()
	var frame []byte
	for m, err := range messages {
		if err != nil {
			return
		}
		frame = encode(frame[:0], m)
		stalled.Reset(writeTimeout)
		err = conn.Write(context.Background(), websocket.MessageText, frame)
		stalled.Stop()
		if err != nil {
			return
		}
	}
}
