// SPDX-License-Identifier: Apache-2.0

package websocket_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

type Screen struct{ ws *websocket.Conn }

var screens = registry.New[*Screen]("screen", place.Shards(2))

func connectScreen(w http.ResponseWriter, r *http.Request) {
	ws, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer ws.CloseNow()
	_ = screens.Serve(r.Context(), r.PathValue("id"), nil, &Screen{ws}, func(ctx context.Context, _ banyan.Ref[*Screen]) error {
		return keepAlive(ws.CloseRead(ctx), ws)
	})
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

func (s *Screen) Terminate(_ *banyan.Self, reason error) {
	status := websocket.StatusGoingAway
	if errors.Is(reason, registry.ErrReplaced) {
		status = websocket.StatusPolicyViolation // the client must not reconnect
	}
	_ = s.ws.Close(status, "")
}

type Show struct{ Text string }

func (m Show) Call(s *Screen, self *banyan.Self) (bool, error) {
	return true, s.ws.Write(self, websocket.MessageText, []byte(m.Text))
}

func init() { banyan.RegisterCall[Show]("%show") }

func TestRegistryOfWebSockets(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /screens/{id}", connectScreen)
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		dial := func(node int) <-chan string {
			ws, _, err := websocket.Dial(context.Background(), "ws://service/screens/a", &websocket.DialOptions{HTTPClient: c.HTTPClient(node)})
			if err != nil {
				t.Fatal(err)
			}
			received := make(chan string, 1)
			go func() {
				defer ws.CloseNow()
				for all := ""; ; {
					_, text, err := ws.Read(context.Background())
					if err != nil {
						received <- all + websocket.CloseStatus(err).String()
						return
					}
					all += string(text) + " "
				}
			}()
			c.Pass(time.Second)
			return received
		}
		older, newer := dial(0), dial(1)
		if _, err := banyan.Call(c.On(2), screens.Of("a"), Show{"hello"}); err != nil {
			t.Fatal(err)
		}
		c.Stop(1)
		if got := <-older + ", " + <-newer; got != "StatusPolicyViolation, hello StatusGoingAway" {
			t.Error(got)
		}
	}, screens, service.HTTP(func(*service.Service) http.Handler { return mux }))
}
