// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

func freePort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

// ticketService runs examples/15-tickets until the test ends, and returns a link to its observer. Unlike that of shop,
// it has every page but that of workflows.
func ticketService(t *testing.T) string {
	t.Helper()
	program := build(t, "examples/15-tickets")
	admin := "127.0.0.1:" + freePort(t)
	// With -port, the node does not use the machine's port mapper.
	c := exec.CommandContext(t.Context(), program, "-http", "127.0.0.1:0", "-admin", admin, "-port", freePort(t),
		"-admin-auth", usersFile(t, "inspector"))
	c.Dir = t.TempDir()
	c.Env = append(os.Environ(), "HOME="+c.Dir)
	c.Stderr = t.Output()
	err := c.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Wait() }) // the context has killed it
	url := "http://" + admin + "/"
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	for range 600 {
		<-poll.C
		response, err := http.Get(url + "health/ready")
		if err != nil {
			continue
		}
		_ = response.Body.Close()
		if response.StatusCode == http.StatusOK {
			return url + "#secret=" + testSecret
		}
	}
	t.Fatal("the ticket service is not ready")
	return ""
}

// The full menu takes one line on a laptop, and one line per group on a phone. It works with the keyboard and without
// scripts.
func TestMenu(t *testing.T) {
	ctx := open(t)
	url := *at
	if url == "" {
		url = ticketService(t)
	}
	url = logIn(t, ctx, url)
	_, err := chromedp.Call(ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
	if err != nil {
		t.Fatal(err)
	}
	const boxes = `[...document.querySelectorAll("nav a")].map(a => a.getBoundingClientRect())`
	for width, want := range map[int64]int{1300: 1, 400: 4} {
		do(t, ctx, "the overview", chromedp.EmulateViewport(width, 660), chromedp.Navigate(url))
		usable := ask[int](t, ctx, boxes+`.filter(b => b.left >= 0 && b.right <= innerWidth && b.height >= 24).length`)
		if usable != 13 {
			t.Errorf("%d pixels: %d links are on the screen and large enough to tap, want 13", width, usable)
		}
		lines := ask[int](t, ctx, `new Set(`+boxes+`.map(b => Math.round(b.top))).size`)
		if lines != want {
			t.Errorf("%d pixels: the menu has %d lines, want %d", width, lines, want)
		}
		tabTo(t, ctx, `nav a[href$="/job-queues"]`)
		do(t, ctx, "Enter", chromedp.KeyEvent("\r"))
		until(t, ctx, "Jobs is marked", `document.readyState === "complete" &&
			document.querySelector('nav [aria-current="page"]')?.textContent === "Jobs"`)
		if *shots == "" {
			continue
		}
		picture, err := chromedp.Run(ctx, chromedp.FullScreenshot(100))
		if err != nil {
			t.Fatal(err)
		}
		err = os.WriteFile(filepath.Join(*shots, fmt.Sprintf("menu-%d.png", width)), picture, 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
}
