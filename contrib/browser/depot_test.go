// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
)

// depot is a cluster of observer/testdata/depot, with an operating system process for each node.
type depot struct {
	t       *testing.T
	program string
	flags   []string // of all nodes
	names   []string
	admins  []string
	running []*exec.Cmd
}

func newDepot(t *testing.T, prefix string, nodes int) *depot {
	dir := t.TempDir()
	cookie := filepath.Join(dir, "cookie")
	if err := os.WriteFile(cookie, []byte("a-secret-of-this-test"), 0o600); err != nil {
		t.Fatal(err)
	}
	d := &depot{t: t, program: build(t, "./observer/testdata/depot"), running: make([]*exec.Cmd, nodes)}
	for i := range nodes {
		d.names = append(d.names, fmt.Sprintf("%s%d@127.0.0.1", prefix, i))
		d.admins = append(d.admins, "127.0.0.1:"+unusedPort(t))
	}
	d.flags = []string{"-data", dir, "-meet", filepath.Join(dir, "meet"), "-cookie-file", cookie, "-epmd", unusedPort(t),
		"-nodes", strings.Join(d.names, ","), "-admin-auth", usersFile(t, "operator"), "-log-level", "error"}
	t.Cleanup(d.killAll)
	return d
}

func (d *depot) start(node int, flags ...string) {
	c := exec.Command(d.program, slices.Concat(d.flags, flags, []string{"-node", d.names[node], "-admin", d.admins[node]})...)
	c.Stderr = os.Stderr
	if err := c.Start(); err != nil {
		d.t.Fatal(err)
	}
	d.running[node] = c
}

func (d *depot) startAll(flags ...string) {
	for node := range d.names {
		d.start(node, flags...)
	}
	for node := range d.names {
		d.awaitProbe(node, http.StatusOK)
	}
}

func (d *depot) killAll() {
	for node, c := range d.running {
		if c != nil {
			_ = c.Process.Kill() // it may have exited
			_ = c.Wait()
			d.running[node] = nil
		}
	}
}

func (d *depot) awaitProbe(node, status int) {
	d.t.Helper()
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); <-time.After(100 * time.Millisecond) {
		r, err := http.Get("http://" + d.admins[node] + "/health/ready")
		if err != nil {
			continue
		}
		r.Body.Close()
		if r.StatusCode == status {
			return
		}
	}
	d.t.Fatalf("the probe of node %d never answers %d", node, status)
}

// logIn opens the observer of node 0.
func (d *depot) logIn(ctx context.Context) (url string) {
	return logIn(d.t, ctx, "http://"+d.admins[0]+"/#secret="+testSecret)
}

func shows(text string) string {
	return `document.querySelector("main")?.innerText.includes(` + strconv.Quote(text) + `)`
}

// visit loads a page again and again, until it shows all texts. Not every page refreshes itself.
func visit(t *testing.T, ctx context.Context, page string, texts ...string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; <-time.After(300 * time.Millisecond) {
		do(t, ctx, page, chromedp.Navigate(page))
		text := ask[string](t, ctx, "document.body.innerText")
		lacking := slices.IndexFunc(texts, func(want string) bool { return !strings.Contains(text, want) })
		if lacking < 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s lacks %q:\n%s", page, texts[lacking], text)
		}
	}
}

func click(t *testing.T, ctx context.Context, selector, thenShows string) {
	t.Helper()
	do(t, ctx, selector, chromedp.Click(chromedp.CSS(selector)))
	until(t, ctx, "after a click on "+selector, `document.readyState === "complete" && `+shows(thenShows))
}

// expectFit checks that nothing sticks out of the pages, on a desktop and on a phone.
func expectFit(t *testing.T, ctx context.Context, url string, pages ...string) {
	t.Helper()
	for _, width := range []int64{400, 1280} {
		do(t, ctx, "the window", chromedp.EmulateViewport(width, 800))
		for _, page := range pages {
			do(t, ctx, page, chromedp.Navigate(url+page))
			if out := ask[int](t, ctx, "document.documentElement.scrollWidth - document.documentElement.clientWidth"); out > 0 {
				t.Errorf("%q sticks out by %d of %d pixels", page, out, width)
			}
			if *shots == "" {
				continue
			}
			picture, err := chromedp.Run(ctx, chromedp.FullScreenshot(100))
			if err == nil {
				name, _, _ := strings.Cut(page, "?")
				err = os.WriteFile(filepath.Join(*shots, fmt.Sprintf("%s-%s-%d.png", t.Name(), name, width)), picture, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestDurableWork(t *testing.T) {
	ctx := open(t)
	d := newDepot(t, "depot", 1)
	t.Setenv("DEPOT_FILL", "1")
	d.startAll()
	url := d.logIn(ctx)

	const entity = "entity?kind=parcel&key=p-1"
	visit(t, ctx, url+entity, "return", "nobody came", "<b>accepted</b>", "می\u200cخواهم")
	visit(t, ctx, url+"entities", "billing", "the ledger is closed")

	visit(t, ctx, url+"workflow-run?run=shipping/p-1", "clear")
	click(t, ctx, `.timeline a[href*="run=customs"]`, "a child of shipping/p-1")
	click(t, ctx, `a.key[href*="run=shipping"]`, "A run of the workflow shipping")

	visit(t, ctx, url+"dead-letters", "100 of 137")
	click(t, ctx, `a[rel="next"]`, "37 of 137")
	do(t, ctx, "search", chromedp.SendKeys(chromedp.CSS(`input[name="error"]`), " label 13 \r"))
	until(t, ctx, "the search", `location.search.includes("label") && document.readyState === "complete" && `+shows("label 13 of"))
	click(t, ctx, `.letter a.danger`, "It is deleted permanently")
	ask[bool](t, ctx, `{ const b = document.querySelector(".confirm form button"); b.click(); b.click(); true }`)
	until(t, ctx, "the filter is kept", `location.pathname.endsWith("/dead-letters") && location.search.includes("label")`)
	visit(t, ctx, url+"dead-letters", "100 of 136")

	visit(t, ctx, url+"tables", "barcodes")
	click(t, ctx, `a[href*="name=barcodes"]`, "Next page")
	click(t, ctx, `a[rel="next"]`, "Previous page")
	do(t, ctx, "search", chromedp.SendKeys(chromedp.CSS(`input[name="q"]`), "code-149999.\r"))
	until(t, ctx, "one row", `document.querySelectorAll(".rows tbody tr").length === 1 && `+shows("code-149999."))

	// The focus stays in the selector, and the button must come back all the same.
	visit(t, ctx, url+"profile", "CPU profile")
	click(t, ctx, `form[action$="/profile"] button`, "Profiling")
	ask[bool](t, ctx, `document.querySelector("select").focus(); true`)
	until(t, ctx, "the button works again", `!document.querySelector('form[action$="/profile"] button').disabled`)

	expectFit(t, ctx, url, entity, "entities", "job-queues", "dead-letters", "logs", "processes?sort=restarts",
		"table?name=barcodes&node="+d.names[0])
	do(t, ctx, "a phone", chromedp.EmulateViewport(400, 800))
	visit(t, ctx, url+"processes?sort=restarts&system=1", "Restarts", "idle")
}

func TestSessionExpires(t *testing.T) {
	ctx := open(t)
	d := newDepot(t, "depot", 1)
	d.startAll()
	url := d.logIn(ctx)
	visit(t, ctx, url, "The cluster is healthy")
	page := url + "processes?sort=restarts"
	visit(t, ctx, page, "Sort by")
	_, err := chromedp.Call(ctx, network.ClearBrowserCookies, struct{}{}) // as the browser does after the cookie's Max-Age
	if err != nil {
		t.Fatal(err)
	}
	until(t, ctx, "the page says that it is old", `document.querySelector("#live").innerText.includes("Logged out")`)
	do(t, ctx, "log in again", chromedp.Navigate(page), chromedp.SendKeys(chromedp.CSS("#secret"), testSecret+"\r"))
	until(t, ctx, "the same page", `location.href === "`+page+`" && `+shows("Sort by"))
}

func TestOneNodeStartsAfterAllWereKilled(t *testing.T) {
	ctx := open(t)
	d := newDepot(t, "n", 3)
	d.startAll()
	d.killAll()
	d.start(0)
	d.awaitProbe(0, http.StatusServiceUnavailable)
	url := d.logIn(ctx)
	visit(t, ctx, url, "The database has no quorum", "2 nodes are missing", "no majority")
	visit(t, ctx, url+"database", "The database has no quorum")
	visit(t, ctx, url+"rosters", "No data from "+d.names[1])
	d.start(1)
	visit(t, ctx, url, "1 node is missing", d.names[2])
	d.start(2)
	visit(t, ctx, url, "The cluster is healthy")
}

func TestTwelveNodesWithLongNames(t *testing.T) {
	ctx := open(t)
	d := newDepot(t, "depot-production-europe-north1-b-7f9c6d5b8-replica", 12)
	d.startAll("-lease", "10s")
	url := d.logIn(ctx)
	visit(t, ctx, url, d.names...)
	expectFit(t, ctx, url, "", "map", "load", "tree", "processes", "database", "entities", "events", "logs", "profile",
		"node?name="+d.names[11])

	visit(t, ctx, url+"map")
	until(t, ctx, "twelve labels, of which none covers another", `(() => {
		const all = [...document.querySelectorAll("main svg g text")].map(e => e.getBoundingClientRect());
		const meet = (a, b) => a !== b && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
		return all.length === 12 && !all.some(a => all.some(b => meet(a, b)));
	})()`)
}
