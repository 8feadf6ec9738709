// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/pressure"
)

func TestWebSocketArrivesWithItsHandshake(t *testing.T) {
	arrivals := make(chan time.Time, 1)
	handler := func(_ http.ResponseWriter, r *http.Request) { arrivals <- pressure.Arrival(r.Context()) }
	srv := httptest.NewUnstartedServer(withLimits(http.HandlerFunc(handler), httpserve.Limits{}))
	srv.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, httpserve.ConnKey{}, c)
	}
	defer srv.Close()
	conn, err := net.Dial("tcp", srv.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	const gap = 200 * time.Millisecond // the kernel's clock cannot be replaced
	connected := time.Now()
	<-time.After(gap)
	fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: shop\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	<-time.After(gap)
	accepting := time.Now()
	srv.Start()

	if arrival := <-arrivals; arrival.Before(connected.Add(gap/2)) || arrival.After(accepting) {
		t.Errorf("arrived after %v, want between %v and %v", arrival.Sub(connected), gap/2, accepting.Sub(connected))
	}
}
