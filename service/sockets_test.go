// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/service"
)

// A handler that has taken over its connection gets -http-stop-timeout, and can use the service meanwhile.
func TestStopWaitsForSockets(t *testing.T) {
	opened, results := make(chan struct{}, 2), make(chan error, 2)
	linger := func(ctx context.Context, _ net.Conn) {
		draining, cancel := service.UntilDrain(ctx)
		defer cancel()
		opened <- struct{}{}
		<-draining.Done()
		<-time.After(1200 * time.Millisecond)
		results <- service.Use[*db.DB](ctx).View(ctx, func(*db.Tx) error { return nil })
	}
	hijack := func(w http.ResponseWriter, r *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		linger(r.Context(), conn)
	}
	group := harness.New(t)
	harness.SetHome(t, group.Dir)
	web, tcp := fmt.Sprint("127.0.0.1:", group.Port()), fmt.Sprint("127.0.0.1:", group.Port())
	args := []string{"-data", t.TempDir(), "-http", web, "-tcp", tcp, "-epmd", fmt.Sprint(group.Port()), "-http-stop-timeout", "1m"}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped := make(chan error, 1)
	go func() {
		routes := func(*service.Service) http.Handler { return http.HandlerFunc(hijack) }
		stopped <- service.Run(ctx, "sockets", args, service.TCP(linger), service.HTTP(routes))
	}()
	for _, address := range []string{tcp, web} { // the first listens only when the service is ready
		harness.Check(t, group.Await(ctx, address, func(context.Context) error {
			conn, err := net.Dial("tcp", address)
			if err == nil {
				t.Cleanup(func() { conn.Close() })
				_, err = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: chat\r\n\r\n")
			}
			return err
		}))
		<-opened
	}
	stop()
	harness.Check(t, errors.Join(<-stopped, <-results, <-results))
}
