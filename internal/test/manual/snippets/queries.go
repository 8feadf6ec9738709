// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"context"
	"fmt"
	"math"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

func Keys(ctx context.Context) error {
	for key, err := range wallets.Keys(ctx, "an") { // by prefix, in order
		if err != nil {
			return err
		}
		w, found, err := wallets.Peek(ctx, key)
		fmt.Println(key, w, found, err)
	}
	return nil
}

func Index(ctx context.Context) error {
	var inDebt = place.Index("debt", func(w *Wallet) (int64, bool) { return w.Cents, w.Cents < 0 })
	var wallets = place.Entities("wallet", NewWallet, inDebt)

	for hit, err := range inDebt.Range(ctx, math.MinInt64, 0) { // from, and up to but not including
		if err != nil {
			return err
		}
		fmt.Println(hit.Key, hit.Value)
	}
	_ = wallets
	return nil
}

func Watch(ctx context.Context) error {
	for w, err := range wallets.Watch(ctx, "ann") {
		if err != nil {
			return err
		}
		fmt.Println(w) // nil while nothing is stored
	}
	return nil
}

func Stream(mux *http.ServeMux) {
	mux.HandleFunc("GET /wallets/{key}/live", func(w http.ResponseWriter, r *http.Request) {
		service.Stream(w, r, wallets.Watch(r.Context(), r.PathValue("key")))
	})
}

func Dial(ctx context.Context, id string) error {
	c, err := service.Dial(ctx, service.DialOptions{Nodes: []string{"shop@10.0.0.1", "shop@10.0.0.2"}})
	if err != nil {
		return err
	}
	defer c.Close()
	left, err := banyan.Call(c.Context(ctx), wallets.Of("ann"), Charge{100}, place.Once(id))
	fmt.Println(left)
	return err
}
