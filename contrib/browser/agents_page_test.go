// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// agentsPage is a tab with a conversation of examples/21-agents.
type agentsPage struct{ chatPage }

func (p agentsPage) do(what string, steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	do(p.t, p.ctx, what, steps...)
}

func (p agentsPage) until(what, condition string) {
	p.t.Helper()
	until(p.t, p.ctx, what, condition)
}

func (p agentsPage) check(what, condition string) {
	p.t.Helper()
	if !ask[bool](p.t, p.ctx, "Boolean("+condition+")") {
		p.t.Errorf("want %s; the page says:\n%s", what, ask[string](p.t, p.ctx, "document.body.innerText"))
	}
}

// endInView is the condition that the bottom edge of an element is on the screen, and not clipped.
func endInView(selector string) string {
	return fmt.Sprintf(`(e => (r => e.contains(document.elementFromPoint(r.left + r.width / 2, r.bottom - 3)))(
		e.getBoundingClientRect()))(document.querySelector(%q))`, selector)
}

func TestAgentsPage(t *testing.T) {
	proxy, browser := newAgentsProxy(t), open(t)
	// Each tab has its own window, so that all are visible.
	tab := func(t *testing.T, conversation string) agentsPage {
		t.Helper()
		ctx, cancel := chromedp.NewContext(browser, chromedp.WithNewWindow(true))
		t.Cleanup(cancel)
		if err := chromedp.Do(ctx, chromedp.EmulateViewport(390, 500)); err != nil { // the tab lasts as long as this context
			t.Fatal(err)
		}
		page := agentsPage{chatPage{t, ctx}}
		page.do("open", chromedp.Navigate(proxy.URL+"/?conversation="+conversation))
		page.shows("#books", "tokens used")
		return page
	}
	setBudget := func(t *testing.T, tenant string, tokens int) {
		t.Helper()
		response, err := http.Post(proxy.URL+"/tenants/"+tenant+"/budget", "application/json",
			strings.NewReader(fmt.Sprintf(`{"tokens":%d}`, tokens)))
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
	}

	t.Run("more tabs than connections", func(t *testing.T) {
		var pages []agentsPage
		for i := range 7 {
			pages = append(pages, tab(t, fmt.Sprint("tabs:", i)))
		}
		twin := tab(t, "tabs:0")
		for _, page := range pages {
			page.send("#send", "refund order 7")
		}
		for _, page := range append(pages, twin) {
			page.shows("#events .approval", "refund(7)")
			page.check("each event once", `document.querySelectorAll("#events li").length === 5`)
		}
	})

	t.Run("a long conversation", func(t *testing.T) {
		setBudget(t, "long", 1) // each task fails at once
		page := tab(t, "long:1")
		const tasks = 55 // three pages
		ask[bool](t, page.ctx, fmt.Sprintf(`(async () => {
			for (let text = 0; text < %d;) {
				const response = await fetch("/conversations/long:1/say", {method: "POST", body: JSON.stringify({text: "" + text})});
				await response.text();
				if (response.ok) text++;
			}
			return true;
		})()`, tasks))
		page.until("all events", fmt.Sprintf(`document.querySelectorAll("#events .end").length === %d`, tasks))
		page.do("reload", chromedp.Reload())
		page.until("the last event in view", endInView("#events li:last-child"))
		page.do("earlier", chromedp.DoubleClick(chromedp.CSS("#earlier")))
		page.until("earlier events", `document.querySelectorAll("#events li").length > 50`)
		page.until("the first event", `(b => (b.hidden || b.click(), b.hidden))(document.querySelector("#earlier"))`)
		page.check("each message once, in order", fmt.Sprintf(
			`[...document.querySelectorAll("#events .user")].map(e => e.textContent).join() === [...Array(%d).keys()].join()`, tasks))

		// Sending returns to the end, and the page follows the reply. It takes 20 seconds.
		setBudget(t, "long", 10_000)
		page.do("a long message", chromedp.SetValue(chromedp.CSS("#text"), strings.Repeat("word ", 200)))
		page.send("#send", ".")
		page.until("three lines of the reply", `document.querySelector("#draft").textContent.length > 130`)
		page.check("the reply in view", endInView("#draft"))
		page.check("Stop in view", endInView("#stop"))

		// It leaves a reader of earlier messages where they are.
		const first = "#events li:nth-child(20)"
		ask[bool](t, page.ctx, `document.querySelector("`+first+`").scrollIntoView(),
			new Promise(done => requestAnimationFrame(() => requestAnimationFrame(() => done(true))))`)
		const top = `Math.round(document.querySelector("` + first + `").getBoundingClientRect().top)`
		const height = `document.querySelector("#scroller").scrollHeight`
		was := ask[int](t, page.ctx, top)
		page.until("more of the reply", fmt.Sprintf(`Math.abs(%s - %d) > 10`, height, ask[int](t, page.ctx, height)))
		page.check("the same position", fmt.Sprintf(`Math.abs(%s - %d) <= 2`, top, was))
		page.check("Stop in view", endInView("#stop"))
		page.do("stop", chromedp.Click(chromedp.CSS("#stop")))
		page.until("the end", `!document.querySelector("#send").disabled`)

		// A message that is refused returns to the field.
		page.do("too long", chromedp.SetValue(chromedp.CSS("#text"), strings.Repeat("x", 2001)), chromedp.Click(chromedp.CSS("#send")))
		page.shows("#error", "invalid message")
		page.check("the error in view", endInView("#error"))
		page.check("the text", `document.querySelector("#text").value.length === 2001`)
	})

	t.Run("restarts and double clicks", func(t *testing.T) {
		page := tab(t, "restart:1")
		const typed = `document.querySelector("#text").value === "and then"`
		const noError = `document.querySelector("#error").textContent === ""`
		const undecidable = `document.querySelector("#approve").disabled && document.querySelector("#reject").disabled`
		proxy.node.stop()
		page.do("send, and type again", chromedp.SendKeys(chromedp.CSS("#text"), "refund order 7"),
			chromedp.DoubleClick(chromedp.CSS("#send")), chromedp.SendKeys(chromedp.CSS("#text"), "and then"))
		page.shows("#status", "Reconnecting")
		page.shows("#sending", "refund order 7")

		// The message arrives, but the page is reloaded before it has the confirmation.
		proxy.mute.Store(true)
		proxy.node.start(t)
		page.shows("#events .user", "refund order 7")
		page.do("reload", chromedp.Reload())
		page.shows("#sending", "refund order 7")
		proxy.mute.Store(false)
		page.until("the confirmation", `document.querySelector("#sending").textContent === ""`)
		page.shows("#events .approval", "refund(7)")
		page.check("the new text", typed)
		page.check("no error", noError)

		proxy.node.stop()
		page.do("approve", chromedp.Click(chromedp.CSS("#approve")))
		page.check("Approve and Reject disabled", undecidable)
		page.do("click again", chromedp.Click(chromedp.CSS("#approve")), chromedp.Click(chromedp.CSS("#reject")))
		proxy.node.start(t)
		page.shows("#events .end", "done")
		page.shows("#events", "$25 refunded")
		page.check("one message", `document.querySelectorAll("#events .user").length === 1`)
		page.check("the new text", typed)
		page.check("no error", noError)
	})
}
