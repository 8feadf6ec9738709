// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
)

func unusedPort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return port
}

// A developer filters the runs, opens one, and reads its timeline and its values.
func TestWorkflowRuns(t *testing.T) {
	script := axe(t)
	ctx := open(t)
	dir := t.TempDir()
	cookie := filepath.Join(dir, "cookie")
	if err := os.WriteFile(cookie, []byte("a-secret-of-this-test"), 0o600); err != nil {
		t.Fatal(err)
	}
	admin := "127.0.0.1:" + unusedPort(t)
	start(t, "started runs", "./observer/testdata/agent", "-data", dir, "-cookie-file", cookie, "-epmd", unusedPort(t),
		"-admin", admin, "-admin-auth", usersFile(t, "operator"), "-drain", "0")
	url := logIn(t, ctx, "http://"+admin+"/#secret="+testSecret)

	do(t, ctx, "the list", chromedp.Navigate(url+"workflow-runs"))
	until(t, ctx, "three runs and a parked child", `document.querySelectorAll(".runs a.key").length === 4`)
	ask[bool](t, ctx, `document.querySelector('[name="prefix"]').value = "ticket-1"; true`)
	do(t, ctx, "filter", chromedp.Click(chromedp.CSS(`form[action$="/workflow-runs"] button`)))
	until(t, ctx, "one run", `document.querySelectorAll(".runs a.key").length === 1`)
	do(t, ctx, "the run", chromedp.Click(chromedp.CSS(`.runs a.key`)))
	until(t, ctx, "the attempts are drawn from left to right", `(() => {
		const boxes = [...document.querySelectorAll('[data-key="plan"] rect:not(.wait)')].map(r => r.getBoundingClientRect());
		return boxes.length === 3 && boxes.every((b, i) => b.width > 0 && (i === 0 || b.left > boxes[i-1].left));
	})()`)
	until(t, ctx, "markup in a value is text", `document.querySelector(".timeline").innerText.includes("<img") && !document.querySelector("main img")`)

	for width, scheme := range map[int64]string{1280: "dark", 390: "light"} {
		theme(t, ctx, scheme)
		do(t, ctx, "the window", chromedp.EmulateViewport(width, 800))
		for _, page := range []string{"workflow-runs", "workflow-run?run=agent/ticket-1", "workflow-run?run=agent/ticket-2",
			"workflow-run?run=agent/ticket-3"} {
			do(t, ctx, page, chromedp.Navigate(url+page))
			ask[bool](t, ctx, `document.querySelectorAll("details").forEach(d => d.open = true);`+script+"; true")
			if out := ask[int](t, ctx, "document.documentElement.scrollWidth - document.documentElement.clientWidth"); out > 0 {
				t.Errorf("%s sticks out by %d of %d pixels", page, out, width)
			}
			const violations = `axe.run(document).then(r => r.violations.map(v => v.id + ": " + v.nodes[0].html))`
			for _, v := range ask[[]string](t, ctx, violations) {
				t.Errorf("%s, %d pixels: %.400s", page, width, v)
			}
		}
	}
}
