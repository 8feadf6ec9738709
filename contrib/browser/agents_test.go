// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
)

// agentsProxy stands between the page and examples/21-agents, so that a test can break the page's stream.
type agentsProxy struct {
	*httptest.Server
	node  *chatServer
	gap   atomic.Bool  // the next stream reports a gap, for which the node would need an hour
	loads atomic.Int32 // of the transcript
	mute  atomic.Bool  // commands reach the node, but their replies are lost
}

func newAgentsProxy(t *testing.T) *agentsProxy {
	t.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = free.Close()
	node := &chatServer{program: build(t, "examples/21-agents"), dir: t.TempDir(), address: free.Addr().String()}
	node.start(t)
	t.Cleanup(node.stop)

	p := &agentsProxy{node: node}
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: node.address})
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch strings.TrimPrefix(r.URL.Path, "/conversations/acme:1") {
		case "/transcript":
			p.loads.Add(1)
		case "/live":
			if p.gap.Swap(false) {
				w.Header().Set("Content-Type", "text/event-stream")
				fmt.Fprint(w, "event: gap\ndata: {}\n\n")
				return
			}
		}
		if r.Method == http.MethodPost && p.mute.Load() {
			forward.ServeHTTP(httptest.NewRecorder(), r)
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(p.Close)
	return p
}

func TestAgents(t *testing.T) {
	proxy := newAgentsProxy(t)
	page := chatPage{t, open(t)}
	var want []string
	expect := func(events ...string) {
		t.Helper()
		want = append(want, events...)
		all := strings.Join(want, "|")
		until(t, page.ctx, all, fmt.Sprintf(
			`[...document.querySelectorAll("#events li")].map(e => e.textContent).join("|") === %q`, all))
	}
	click := func(button string) {
		t.Helper()
		do(t, page.ctx, button, chromedp.Click(chromedp.CSS(button)))
	}
	do(t, page.ctx, "open", chromedp.Navigate(proxy.URL))

	page.send("#send", "refund order 7")
	expect("refund order 7", "Let me look that order up.", "lookup(7): a teapot for $25, which arrived broken",
		"It arrived broken, so I would like to refund it.", "refund(7)")
	do(t, page.ctx, "reload", chromedp.Reload())
	expect()
	agentsShot(t, page, "agents-approval.png")
	click("#approve")
	expect("refund(7): $25 refunded", "This is the result of refund(7): $25 refunded", "done")
	until(t, page.ctx, "the books", `/^[1-9]\d* of 10000 tokens used$/.test(document.querySelector("#books").textContent)`)

	// The draft continues after a broken connection with no piece lost or repeated.
	const markup = `<img src=x onerror=alert(1)><b>hi</b>`
	reply := "You said: " + markup + strings.Repeat(" Let me think about that some more.", 10)
	draftReaches := func(length int) {
		t.Helper()
		until(t, page.ctx, "the draft", fmt.Sprintf(`(d => d.length >= %d && %q.startsWith(d))(%s)`,
			length, reply, `document.querySelector("#draft").textContent`))
	}
	page.send("#send", markup)
	draftReaches(60)
	loads := proxy.loads.Load()
	proxy.CloseClientConnections()
	draftReaches(200)
	if proxy.loads.Load() != loads {
		t.Error("the page has reloaded the transcript instead of resuming its stream")
	}
	agentsShot(t, page, "agents-draft.png")
	expect(markup, reply, "done")
	if n := ask[int](t, page.ctx, `document.querySelectorAll("main img, main b").length`); n != 0 {
		t.Errorf("text has become %d elements", n)
	}

	page.send("#send", markup)
	draftReaches(60)
	do(t, page.ctx, "reload", chromedp.Reload())
	draftReaches(60)
	click("#stop")
	page.shows("#events li:last-child", "stopped")
	partial := ask[string](t, page.ctx, `document.querySelector("#events .partial").textContent`)
	if len(partial) < 60 || !strings.HasPrefix(reply, partial) {
		t.Errorf("Stop has left %q of the reply", partial)
	}
	do(t, page.ctx, "reload", chromedp.Reload())
	expect(markup, partial, "stopped")

	// The page reloads the transcript after a gap, and then follows a task through a restart.
	loads = proxy.loads.Load()
	proxy.gap.Store(true)
	proxy.CloseClientConnections()
	page.send("#send", markup)
	draftReaches(60)
	if got := proxy.loads.Load() - loads; got != 1 {
		t.Errorf("the page has loaded the transcript %d times after a gap, want once", got)
	}
	_ = proxy.node.process.Process.Kill()
	proxy.node.stop()
	page.shows("#status", "Reconnecting")
	proxy.node.start(t)
	expect(markup, reply, "done")
}

func agentsShot(t *testing.T, page chatPage, name string) {
	t.Helper()
	if *shots == "" {
		return
	}
	picture, err := chromedp.Run(page.ctx, chromedp.FullScreenshot(100))
	if err == nil {
		err = os.WriteFile(filepath.Join(*shots, name), picture, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}
