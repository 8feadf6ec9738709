package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// An acknowledged change survives the failure of the node that handled it.
func TestCartSurvivesItsNode(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		if _, err := banyan.Call(c.On(0), carts.Of("ann"), AddItem{Item: "tea"}); err != nil {
			t.Fatal(err)
		}
		node, err := carts.Where(c.On(0), "ann")
		if err != nil {
			t.Fatal(err)
		}
		lost := c.Number(node)
		c.Kill(lost)
		cart, err := banyan.Call(c.On((lost+1)%3), carts.Of("ann"), AddItem{Item: "milk"})
		if err != nil || len(cart.Items) != 2 {
			t.Errorf("the cart has %q, want tea and milk: %v", cart.Items, err)
		}
	}, carts)
}

// A client that got no response repeats its request with the same key, on any node. The item is added once.
func TestRepeatedRequestAddsOnce(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		for node := range 3 {
			r := httptest.NewRequest("POST", "/cart/ann/tea", nil)
			r.Header.Set("Idempotency-Key", "order-1")
			w := c.Serve(node, r)
			if body := strings.TrimSpace(w.Body.String()); w.Code != http.StatusOK || body != `["tea"]` {
				t.Errorf("node %d: got %d %s, want one tea", node, w.Code, body)
			}
		}
	}, carts, service.HTTP(routes))
}
