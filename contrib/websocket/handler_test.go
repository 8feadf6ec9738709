// SPDX-License-Identifier: Apache-2.0

package websocket_test

import (
	"context"
	"net/http"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/banyan-go/banyan/service"
)

// watchWallet sends the state of a wallet as JSON, and again after each change. It sends null while there is none.
func watchWallet(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, nil) // rejects pages of other origins
	if err != nil {
		return // Accept has written the response
	}
	defer conn.CloseNow()
	ctx, cancel := service.UntilDrain(conn.CloseRead(r.Context())) // also done when the client disconnects
	defer cancel()
	go func() {
		defer cancel()
		_ = keepAlive(ctx, conn) // any error means that the client has gone
	}()
	for wallet, err := range wallets.Watch(ctx, r.PathValue("wallet")) {
		if err != nil {
			_ = conn.Close(websocket.StatusTryAgainLater, "watch failed") // the client may have disconnected
			return
		}
		write, cancel := context.WithTimeout(ctx, 10*time.Second)
		err = wsjson.Write(write, conn, wallet)
		cancel()
		if err != nil {
			return
		}
	}
}
