// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"testing"

	"github.com/chromedp/chromedp"
)

// An operator sees what keeps a node busy, moves the coordinator elsewhere, takes its new node out of service, and
// takes it back.
func TestOperator(t *testing.T) {
	link := start(t, "status page", "./cmd/banyan", "demo", "--http", "127.0.0.1:0", "--least", "5m", "--dir", text(t))
	ctx := open(t)
	url := logIn(t, ctx, link)

	const where = `document.querySelector('tr[data-key="coordinator"] td')?.innerText`
	do(t, ctx, "the names", chromedp.Navigate(url+"groups"))
	until(t, ctx, "the coordinator runs", where+`?.includes("@")`)
	from := ask[string](t, ctx, where)
	do(t, ctx, "move", chromedp.Click(chromedp.CSS(`a[aria-label="Move coordinator"]`)))
	until(t, ctx, "another node fits", `document.querySelector('input[name="node"]:not(:disabled)')`)
	to := ask[string](t, ctx, `document.querySelector('input[name="node"]:not(:disabled)').value`)
	if to == from {
		t.Fatalf("%s is offered, where it is", to)
	}
	do(t, ctx, "choose", chromedp.Click(chromedp.CSS(`input[name="node"]:not(:disabled)`)), chromedp.Click(chromedp.CSS(`.confirm form button`)))
	until(t, ctx, "the coordinator runs on "+to, where+` === "`+to+`"`)

	do(t, ctx, "the profile", chromedp.Navigate(url+"profile?node="+to))
	do(t, ctx, "look", chromedp.Click(chromedp.CSS(`form[action$="/profile"] button`)))
	until(t, ctx, "who is busy is listed", `[...document.querySelectorAll("main tbody td.num")].some(e => e.innerText.includes("%"))`)

	do(t, ctx, "its node", chromedp.Navigate(url+"node?name="+to))
	do(t, ctx, "out of service", chromedp.Click(chromedp.CSS(`a[href*="do=drain"]`)))
	until(t, ctx, "the question names what runs there", `document.querySelector(".confirm")?.innerText.includes("1 placed process runs there")`)
	do(t, ctx, "yes", chromedp.Click(chromedp.CSS(`.confirm form button`)))
	until(t, ctx, "it is out of service", `document.querySelector('a[href*="do=undrain"]')`)
	do(t, ctx, "the names", chromedp.Navigate(url+"groups"))
	until(t, ctx, "the coordinator runs elsewhere", where+`?.includes("@") && `+where+` !== "`+to+`"`)
	do(t, ctx, "its node", chromedp.Navigate(url+"node?name="+to))
	do(t, ctx, "back", chromedp.Click(chromedp.CSS(`a[href*="do=undrain"]`)))
	do(t, ctx, "yes", chromedp.Click(chromedp.CSS(`.confirm form button`)))
	until(t, ctx, "it is in service", `document.querySelector('a[href*="do=drain"]') && document.querySelector("h1 .badge.good")`)
	do(t, ctx, "the events", chromedp.Navigate(url+"events"))
	until(t, ctx, "what was done is told, and by whom", `document.body.innerText.includes("move of coordinator to `+to+` by the holder of the link")`)
}
