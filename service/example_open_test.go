// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type Basket struct{ Items []string }

type Put struct{ Item string }

func (m Put) Call(b *Basket, _ *banyan.Self) (int, error) {
	b.Items = append(b.Items, m.Item)
	return len(b.Items), nil
}

func init() { banyan.RegisterCall[Put]("%basket_put") }

var baskets = place.Entities("basket", func(context.Context, *banyan.Self) (*Basket, error) { return &Basket{}, nil })

func ownRoutes(node *service.Embedded) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /baskets/{user}/{item}", service.Handle(func(r *http.Request) (int, error) {
		return banyan.Call(r.Context(), baskets.Of(r.PathValue("user")), Put{r.PathValue("item")}, service.Once(r))
	}))
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if node.Ready(r.Context()) != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	return mux
}

func serve(ctx context.Context, addr string) error {
	node, err := service.Open(ctx, "shop", nil, baskets) // settings come from the BANYAN_ variables
	if err != nil {
		return err
	}
	requests, endStreams := context.WithCancel(context.Background())
	defer endStreams()
	server := &http.Server{Addr: addr, Handler: ownRoutes(node), ReadHeaderTimeout: 10 * time.Second,
		BaseContext: func(net.Listener) context.Context { return node.Context(requests) }}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()

	select {
	case <-ctx.Done(): // from signal.NotifyContext
	case <-node.Done():
	case err = <-failed:
	}
	stop, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_ = server.Shutdown(stop) // first your server, then the node
	endStreams()              // those that are still open
	return errors.Join(err, node.Close())
}

func ExampleOpen() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := serve(ctx, "127.0.0.1:8080"); err != nil {
		log.Print(err)
	}
}
