// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/service/servicetest"
)

// A bid survives the node that has answered it, and the auction closes at its time all the same.
func TestAuctionSurvivesItsNode(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		vase := auctions.Of("vase")
		if _, err := banyan.Call(c.On(0), vase, Bid{"ann", 5}); !errors.Is(err, ErrUnknown) {
			t.Error("a bid before it is open: ", err)
		}
		if _, err := banyan.Call(c.On(0), vase, Open{time.Minute}); err != nil {
			t.Fatal(err)
		}
		if _, err := banyan.Call(c.On(1), vase, Bid{"ann", 5}); err != nil {
			t.Fatal(err)
		}
		node, err := auctions.Where(c.On(0), "vase")
		if err != nil {
			t.Fatal(err)
		}
		lost := c.Number(node)
		c.Kill(lost)
		other := (lost + 1) % 3
		if _, err := banyan.Call(c.On(other), vase, Bid{"ben", 5}); !errors.Is(err, ErrTooLow) {
			t.Errorf("ann's bid is lost: %v", err)
		}
		c.Pass(time.Minute)
		if _, err := banyan.Call(c.On(other), vase, Bid{"ben", 6}); !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		if s, err := banyan.Call(c.On(other), vase, Look{}); err != nil || !s.Closed || s.Bidder != "ann" || s.Bids != 1 {
			t.Errorf("%+v, %v", s, err)
		}
	}, auctions, servicetest.FewShards())
}

// Who watches sees each bid, at whatever node it was made, and the end.
func TestWatch(t *testing.T) {
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		ctx, leave := context.WithCancel(c.On(0))
		out := httptest.NewRecorder()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			routes(c.Service(0)).ServeHTTP(out, httptest.NewRequestWithContext(ctx, "GET", "/auction/vase/events", nil))
		}()
		c.Pass(time.Second) // no event is sent before the auction opens
		if w := c.Do(0, routes, "POST", "/auction/vase/open?seconds=60"); w.Code != http.StatusOK {
			t.Fatal(w.Code, w.Body)
		}
		c.Pass(time.Second)
		for _, amount := range []string{"5", "7"} {
			if w := c.Do(1, routes, "POST", "/auction/vase/bid?bidder=ann&amount="+amount); w.Code != http.StatusOK {
				t.Error(w.Code, w.Body)
			}
			c.Pass(time.Second)
		}
		c.Pass(time.Minute)
		leave()
		<-ended
		var seen []string
		for in := bufio.NewScanner(out.Body); in.Scan(); {
			if data, ok := strings.CutPrefix(in.Text(), "data: "); ok && (len(seen) == 0 || seen[len(seen)-1] != data) {
				seen = append(seen, data)
			}
		}
		for i, want := range []string{`"price":0`, `"price":5`, `"price":7`, `"closed":true`} {
			if len(seen) != 4 || !strings.Contains(seen[i], want) || !strings.Contains(seen[i], `"item":"vase"`) {
				t.Fatalf("want %s as number %d of 4:\n%s", want, i+1, strings.Join(seen, "\n"))
			}
		}
	}, auctions, servicetest.FewShards())
}
