// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

var (
	shots = flag.String("shots", "", "leave pictures of the pages in this folder")
	at    = flag.String("url", "", "follow this link to an observer, instead of one that the test starts")
)

// lacks skips a test, or fails it where everything has to be there.
func lacks(t *testing.T, what string) {
	t.Helper()
	if os.Getenv("BANYAN_BROWSER") != "" {
		t.Fatal(what)
	}
	t.Skip(what)
}

// open starts a browser with one empty page.
func open(t *testing.T) context.Context {
	t.Helper()
	path := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if p, err := exec.LookPath(name); err == nil {
			path = p
			break
		}
	}
	if path == "" {
		lacks(t, "there is no Chromium: install the package chromium")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, chromedp.ExecPath(path), chromedp.Headless, chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.NoFirstRun, chromedp.Flag("hide-scrollbars", true))
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx, chromedp.Navigate("about:blank")); err != nil { // the browser ends with the context that it was started by
		t.Fatal(err)
	}
	return ctx
}

func do(t *testing.T, ctx context.Context, what string, steps ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		text, _ := chromedp.Run(context.WithoutCancel(ctx), chromedp.Evaluate[string]("document.body.innerText"))
		t.Fatalf("%s: %v; the page says:\n%s", what, err, text)
	}
}

func ask[T any](t *testing.T, ctx context.Context, script string) T {
	t.Helper()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](script, chromedp.EvalAwaitPromise))
	if err != nil {
		t.Fatalf("%.200s: %v", script, err)
	}
	return v
}

// theme makes the page believe that its reader likes it light or dark.
func theme(t *testing.T, ctx context.Context, scheme string) {
	t.Helper()
	_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
		{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"}}})
	if err != nil {
		t.Fatal(err)
	}
}

// axe is the script that knows the rules of accessibility.
func axe(t *testing.T) string {
	t.Helper()
	b, err := os.ReadFile("node_modules/axe-core/axe.min.js")
	if errors.Is(err, os.ErrNotExist) {
		lacks(t, "there is no axe-core: run npm install --no-save in contrib/browser")
	} else if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// violation is a rule that a page breaks.
type violation struct {
	ID, Help string
	Nodes    []struct {
		HTML           string
		FailureSummary string
	}
}

// Each page, wide and narrow, light and dark: no rule of accessibility is broken, nothing sticks out of a
// narrow screen, and the browser has nothing to complain about.
func TestPages(t *testing.T) {
	script := axe(t)
	url := *at
	if url == "" {
		url = shop(t)
	}
	ctx := open(t)
	url = logIn(t, ctx, url)
	do(t, ctx, "the overview", chromedp.Navigate(url))
	pages := ask[[]string](t, ctx, `[...document.querySelectorAll("nav a")].map(a => a.href)`)
	find := func(page, link string) {
		do(t, ctx, page, chromedp.Navigate(url+page))
		pages = append(pages, ask[[]string](t, ctx, `[...document.querySelectorAll('main `+link+`')].slice(0, 1).map(a => a.href)`)...)
	}
	find("", `a[href*="/node?"]`)
	find("processes?sort=in", `tbody a[href*="/process?"]`)
	do(t, ctx, "a process", chromedp.Navigate(pages[len(pages)-1]))
	pages = append(pages, ask[[]string](t, ctx, `[...document.querySelectorAll('a[href*="do=kill"]')].map(a => a.href)`)...)
	find("tables", `a[href*="/table?"]`)
	find("", `.alarm a[href*="/process?"]`)
	if slices.Contains(pages, url+"database") {
		find("database", `a[href*="/rows?"]`)
	}
	pages = append(pages, url+"profile", url+"processes?sort=growth&window=1s", url+"process?pid=nobody", url+"processes?q=nothing+is+called+this")
	for _, width := range []int64{1280, 390} {
		for _, scheme := range []string{"light", "dark"} {
			theme(t, ctx, scheme)
			do(t, ctx, "the window", chromedp.EmulateViewport(width, 800))
			for i, page := range pages {
				do(t, ctx, page, chromedp.Navigate(page))
				if out := ask[int](t, ctx, "document.documentElement.scrollWidth - document.documentElement.clientWidth"); out > 0 {
					t.Errorf("%s sticks out by %d of %d pixels", page, out, width)
				}
				if width == 1280 || scheme == "light" { // a narrow page has the same colours
					ask[bool](t, ctx, script+"; true")
					for _, v := range ask[[]violation](t, ctx, `axe.run(document, {resultTypes: ["violations"]}).then(r => r.violations.map(v => ({ID: v.id, Help: v.help, Nodes: v.nodes.map(n => ({HTML: n.html, FailureSummary: n.failureSummary}))})))`) {
						t.Errorf("%s, %s, %d pixels: %s: %s: %.300s\n%.400s", page, scheme, width, v.ID, v.Help, v.Nodes[0].HTML, v.Nodes[0].FailureSummary)
					}
				}
				if *shots == "" {
					continue
				}
				b, err := chromedp.Run(ctx, chromedp.FullScreenshot(100))
				if err != nil {
					t.Fatal(err)
				}
				name := strings.Trim(strings.NewReplacer(url, "", "/", "_", "?", "_").Replace(page), "_")
				name, _, _ = strings.Cut(name+"_", "_")
				if err := os.WriteFile(filepath.Join(*shots, fmt.Sprintf("%02d-%s-%d-%s.png", i, name, width, scheme)), b, 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}
