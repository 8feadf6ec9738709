// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"context"
	"testing"

	"github.com/chromedp/chromedp"
)

// tabTo presses Tab until an element has the focus.
func tabTo(t *testing.T, ctx context.Context, selector string) {
	t.Helper()
	for range 150 {
		do(t, ctx, "Tab", chromedp.KeyEvent("\t"))
		if ask[bool](t, ctx, "document.activeElement.matches(`"+selector+"`)") {
			return
		}
	}
	t.Fatalf("%s is not reached by Tab", selector)
}

// The keyboard is enough to go from the overview to a process and to the question whether it is to be killed. What has
// the focus keeps it when the page is brought up to date.
func TestKeyboard(t *testing.T) {
	url := *at
	if url == "" {
		url = shop(t)
	}
	ctx := open(t)
	enter := func(what, condition string) {
		t.Helper()
		do(t, ctx, what, chromedp.KeyEvent("\r"))
		until(t, ctx, what, condition)
	}
	url = logIn(t, ctx, url)
	do(t, ctx, "the overview", chromedp.Navigate(url))
	do(t, ctx, "Tab", chromedp.KeyEvent("\t"))
	if !ask[bool](t, ctx, `document.activeElement.matches("a.skip") && document.activeElement.getBoundingClientRect().left >= 0`) {
		t.Error("the first Tab does not show the way past the menu")
	}
	tabTo(t, ctx, `nav a[href$="/processes"]`)
	enter("the processes", `location.pathname.endsWith("/processes") && document.querySelector("tbody a")`)
	tabTo(t, ctx, `tbody a[href*="/process?"]`)
	ask[bool](t, ctx, `window.updates = 0; window.focused = document.activeElement;
		document.querySelector("main section").before(document.createElement("p")); // a note that goes with the next update
		new MutationObserver(() => window.updates++).observe(document.querySelector("main"), {subtree: true, childList: true, characterData: true}); true`)
	until(t, ctx, "the page was brought up to date", `window.updates > 0`)
	if !ask[bool](t, ctx, `document.activeElement === window.focused && getComputedStyle(document.activeElement).outlineStyle !== "none"`) {
		t.Error("the focus was lost, or is not seen")
	}
	enter("a process", `document.querySelector('a[href*="do=kill"]')`)
	tabTo(t, ctx, `a[href*="do=kill"]`)
	enter("the question", `document.querySelector("form button.danger")`)
	tabTo(t, ctx, `form button.danger`)
}
