// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
)

// A page says when what it shows is old, and goes on by itself: after a proxy has answered in the node's place, after a
// log-in has run out, and after a connection has stood still. A field with the focus does not stop it.
func TestBehindProxy(t *testing.T) {
	address := *at
	if address == "" {
		address = shop(t)
	}
	to, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(to) }}
	const stall = -1
	var fault atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch code := int(fault.Load()); code {
		case 0:
			forward.ServeHTTP(w, r)
		case stall:
			<-r.Context().Done()
		default:
			http.Error(w, "the proxy's own page", code)
		}
	}))
	t.Cleanup(proxy.Close)
	ctx := open(t)
	logIn(t, ctx, proxy.URL+"/#"+to.Fragment)
	do(t, ctx, "the processes", chromedp.Navigate(proxy.URL+"/processes"), chromedp.Click(chromedp.CSS(`input[name="q"]`)), chromedp.KeyEvent("x"))
	for code, text := range map[int32]string{http.StatusBadGateway: "No connection", http.StatusForbidden: "Logged out", stall: "No connection"} {
		fault.Store(code)
		until(t, ctx, text, `document.getElementById("live").textContent.startsWith("`+text+`")`)
		ask[bool](t, ctx, `document.querySelector("h1").textContent = "old"; true`)
		fault.Store(0)
		until(t, ctx, "it goes on", `document.querySelector("h1").textContent === "Processes" && document.activeElement.value === "x"`)
	}
}
