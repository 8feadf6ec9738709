// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// statusGap closes the socket of a client whose next messages have expired.
const statusGap websocket.StatusCode = 4410

// socket sends a member what happens in a room. A client that connects again passes its last cursor, and misses no
// message.
func socket(w http.ResponseWriter, r *http.Request) {
	room, user := r.PathValue("key"), r.FormValue("user")
	ctx, cancel := service.UntilDrain(r.Context())
	defer cancel()
	activities, err := attend(ctx, room, user)
	if err != nil {
		service.Answer(w, nil, err)
		return
	}
	conn, err := websocket.Accept(w, r, nil)
	if err != nil {
		return // Accept has responded
	}
	defer conn.Close(websocket.StatusServiceRestart, "connect again")
	disconnected := conn.CloseRead(r.Context())
	context.AfterFunc(disconnected, cancel)

	cursor := cmp.Or(r.FormValue("after"), place.Last(50))
	go forward(conn, cancel, "message", history.Follow(ctx, room, cursor))
	go forward(conn, cancel, "activity", activities)
	go forward(conn, cancel, "online", onlineCount(ctx, room))
	go forward(conn, cancel, "mentions", mentionsOf(ctx, user))
	_ = keepAlive(ctx, conn) // any error means that the client has gone
}

// keepAlive returns when ctx is done, or the client does not answer a ping. Proxies close a socket that is silent.
func keepAlive(ctx context.Context, ws *websocket.Conn) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(30 * time.Second):
		}
		ping, cancel := context.WithTimeout(ctx, 10*time.Second)
		err := ws.Ping(ping)
		cancel()
		if err != nil {
			return err
		}
	}
}

// forward sends each value as {"name": value}. When that ends, so does the socket.
func forward[T any](conn *websocket.Conn, closeSocket func(), name string, values iter.Seq2[T, error]) {
	defer closeSocket()
	for value, err := range values {
		if errors.Is(err, place.ErrGap) {
			conn.Close(statusGap, "connect again without a cursor")
		}
		if err != nil {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		err = wsjson.Write(ctx, conn, map[string]T{name: value})
		cancel()
		if err != nil {
			return
		}
	}
}
