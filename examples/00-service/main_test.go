// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestEachTicketIsSoldOnce(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		buy := func(node, order int) (int, string) {
			r := httptest.NewRequest("POST", "/shows/opera/tickets", nil)
			r.Header.Set("Idempotency-Key", strconv.Itoa(order))
			w := c.Serve(node, r)
			return w.Code, strings.TrimSpace(w.Body.String())
		}
		node := 0
		for order := 1; order <= 100; order++ {
			for range 2 { // the client repeats each request
				if code, body := buy(node, order); code != http.StatusOK || body != strconv.Itoa(order) {
					t.Fatalf("order %d: %d %s", order, code, body)
				}
			}
			if order == 50 {
				holder, err := shows.Where(c.On(node), "opera")
				if err != nil {
					t.Fatal(err)
				}
				node = (c.Number(holder) + 1) % 3
				c.Kill(c.Number(holder))
			}
		}
		if code, body := buy(node, 101); code != http.StatusConflict {
			t.Errorf("order 101: %d %s", code, body)
		}
	}, shows, service.HTTP(routes), servicetest.FewShards())
}
