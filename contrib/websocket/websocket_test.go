// SPDX-License-Identifier: Apache-2.0

package websocket_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

var wallets = place.Entities("wallet", func(context.Context, *banyan.Self) (*Wallet, error) {
	return &Wallet{}, nil
}, place.Transactional(), place.Shards(4))

type Wallet struct {
	Cents int64 `json:"cents"`
}

type Deposit struct{ Cents int64 }

func (m Deposit) Call(w *Wallet, _ *banyan.Self) (int64, error) {
	w.Cents += m.Cents
	return w.Cents, nil
}

func init() { banyan.RegisterCall[Deposit]("%wallet_deposit") }

// pipes is a listener in memory, because virtual time does not advance while a goroutine reads from a socket.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error { close(p); return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p pipes) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	p <- server
	return client, nil
}

func TestWatchOverWebSocket(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		returned := make(chan struct{}, 2)
		mux := http.NewServeMux()
		mux.HandleFunc("GET /wallets/{wallet}", func(w http.ResponseWriter, r *http.Request) {
			watchWallet(w, r)
			returned <- struct{}{}
		})
		listener, node := make(pipes), c.On(0)
		server := &http.Server{Handler: mux, BaseContext: func(net.Listener) context.Context { return node }}
		go server.Serve(listener) // returns after Close
		defer server.Close()

		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		dial := func(key string) *websocket.Conn {
			client := &http.Client{Transport: &http.Transport{DialContext: listener.dial}}
			conn, _, err := websocket.Dial(ctx, "ws://localhost/wallets/"+key, &websocket.DialOptions{HTTPClient: client})
			if err != nil {
				t.Fatal(err)
			}
			return conn
		}
		conn := dial("ann")
		defer conn.CloseNow()
		for _, want := range []string{`null`, `{"cents":5}`, `{"cents":10}`} {
			if _, got, err := conn.Read(ctx); err != nil || strings.TrimSpace(string(got)) != want {
				t.Fatalf("received %s, %v, want %s", got, err, want)
			}
			if _, err := banyan.Call(c.On(1), wallets.Of("ann"), Deposit{5}); err != nil {
				t.Fatal(err)
			}
		}
		if _, _, err := conn.Read(ctx); err != nil { // the last deposit, so that the handler is idle
			t.Fatal(err)
		}
		if err := conn.Close(websocket.StatusNormalClosure, ""); err != nil {
			t.Error(err)
		}
		select {
		case <-returned:
		case <-ctx.Done():
			t.Fatal("the handler did not return after the client had disconnected")
		}

		invalid := dial("%ff")
		defer invalid.CloseNow()
		if _, _, err := invalid.Read(ctx); websocket.CloseStatus(err) != websocket.StatusTryAgainLater {
			t.Errorf("watch of an invalid key: %v, want status %v", err, websocket.StatusTryAgainLater)
		}
	}, wallets)
}
