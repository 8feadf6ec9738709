// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// until waits for the page to say something, in JavaScript.
func until(t *testing.T, ctx context.Context, what, condition string) {
	t.Helper()
	end, look := time.After(40*time.Second), time.NewTicker(100*time.Millisecond)
	defer look.Stop()
	for {
		// While a page is loaded there is none to ask.
		if ok, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("Boolean("+condition+")")); err == nil && ok {
			return
		}
		select {
		case <-look.C:
		case <-end:
			text, err := chromedp.Run(ctx, chromedp.Evaluate[string]("location.href + '\\n' + document.body.innerText"))
			t.Fatalf("%s: not within 40 s; the page says:\n%s, %v", what, text, err)
		}
	}
}

// text is the beginning of an index, so that the demo needs no source tree.
func text(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for i := range 300 {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), []byte(strings.Repeat(fmt.Sprint("word", i, " "), 4000)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// A visitor of the demo opens the tree, kills a process and sees it return, kills a node and sees elsewhere what it
// had.
func TestDemo(t *testing.T) {
	link := start(t, "status page", "./cmd/banyan", "demo", "--http", "127.0.0.1:0", "--least", "5m", "--dir", text(t))
	ctx := open(t)
	url := logIn(t, ctx, link)
	do(t, ctx, "the overview", chromedp.Navigate(url))
	for ask[int](t, ctx, `document.querySelectorAll("tbody .badge.good").length`) < 3 { // the nodes are starting
		do(t, ctx, "the overview", chromedp.Navigate(url))
	}

	do(t, ctx, "the tree", chromedp.Click(chromedp.CSS(`nav a[href$="/tree"]`)))
	until(t, ctx, "the tree has a worker", `[...document.querySelectorAll("main a")].some(a => a.textContent === "worker_1")`)
	ask[bool](t, ctx, `[...document.querySelectorAll("main a")].find(a => a.textContent === "worker_1").click(); true`)
	until(t, ctx, "the worker's page", `document.querySelector("h1")?.textContent.startsWith("worker_1")`)
	was := ask[string](t, ctx, `document.querySelector("main code").textContent`)
	do(t, ctx, "kill", chromedp.Click(chromedp.CSS(`a[href*="do=kill"]`)))
	until(t, ctx, "the question says what will happen", `document.body.innerText.includes("starts it again")`)
	do(t, ctx, "yes", chromedp.Click(chromedp.CSS(`form button.danger`)))
	until(t, ctx, "it runs again", `document.body.innerText.includes("This process has taken its place")`)
	until(t, ctx, "the successor's page", `document.querySelector("h1")?.textContent.startsWith("worker_1")`)
	if now := ask[string](t, ctx, `document.querySelector("main code").textContent`); now == was {
		t.Errorf("it is still %s", now)
	}

	// The node that has the coordinator is killed: another one has it then.
	const where = `document.querySelector('tr[data-key="coordinator"] td')?.innerText`
	do(t, ctx, "the names", chromedp.Navigate(url+"groups"))
	until(t, ctx, "the coordinator runs", where+`?.includes("@")`)
	node, _, _ := strings.Cut(ask[string](t, ctx, where), "@")
	do(t, ctx, "the job", chromedp.Click(chromedp.CSS(`nav a[href$="/job"]`)))
	until(t, ctx, "its node is up", `document.querySelector('button[value="`+node+`"]:not(:disabled)')`)
	do(t, ctx, "kill it", chromedp.Click(chromedp.CSS(`button[value="`+node+`"]`)))
	until(t, ctx, "it is down", `document.querySelector('tr[data-node="`+node+`"]')?.innerText.includes("down")`)
	do(t, ctx, "the names", chromedp.Navigate(url+"groups"))
	until(t, ctx, "the coordinator runs elsewhere", where+`?.includes("@") && !`+where+`.startsWith("`+node+`@")`)
	do(t, ctx, "the job", chromedp.Navigate(url+"job"))
	until(t, ctx, "the node is back", `document.querySelector('tr[data-node="`+node+`"] .badge.good')`)
	do(t, ctx, "the events", chromedp.Navigate(url+"events"))
	until(t, ctx, "what happened is told", `document.body.innerText.includes("the connection to `+node+`@127.0.0.1")`)

	// The job's page is the program's own, so its forms have no token against repeats. The listener on the window runs
	// after the observer's, and keeps the page from leaving.
	do(t, ctx, "the job", chromedp.Navigate(url+"job"))
	posts := ask[int](t, ctx, `(() => {
		let posts = 0;
		addEventListener("submit", e => { if (!e.defaultPrevented) posts++; e.preventDefault(); });
		const add = document.querySelector('input[value="add"] + button');
		add.click();
		add.click();
		return posts;
	})()`)
	if posts != 1 {
		t.Errorf("a double click posts %d times", posts)
	}
}
