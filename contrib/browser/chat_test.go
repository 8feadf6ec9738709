// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// chatServer is one node of examples/19-chat, which keeps its address and its data when it is started again.
type chatServer struct {
	program, dir, address string
	process               *exec.Cmd
}

func newChatServer(t *testing.T) *chatServer {
	t.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = free.Close()
	s := &chatServer{program: build(t, "examples/19-chat"), dir: t.TempDir(), address: free.Addr().String()}
	s.start(t)
	t.Cleanup(s.stop)
	return s
}

func (s *chatServer) start(t *testing.T) {
	t.Helper()
	s.process = exec.Command(s.program, "-http", s.address, "-observer", "127.0.0.1:0")
	s.process.Dir, s.process.Env = s.dir, append(os.Environ(), "HOME="+s.dir)
	s.process.Stderr = t.Output()
	if err := s.process.Start(); err != nil {
		t.Fatal(err)
	}
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	for range 600 {
		<-poll.C
		response, err := http.Get("http://" + s.address + "/health/ready")
		if err != nil {
			continue
		}
		_ = response.Body.Close()
		if response.StatusCode == http.StatusOK {
			return
		}
	}
	t.Fatal("the chat service is not ready")
}

func (s *chatServer) stop() {
	_ = s.process.Process.Signal(os.Interrupt)
	_ = s.process.Wait()
}

// chatPage is the browser of one user.
type chatPage struct {
	t   *testing.T
	ctx context.Context
}

func (s *chatServer) join(t *testing.T, user string) chatPage {
	t.Helper()
	p := chatPage{t, open(t)}
	do(t, p.ctx, "join", chromedp.Navigate("http://"+s.address), chromedp.SendKeys(chromedp.CSS("#user"), user),
		chromedp.Click(chromedp.CSS("#login button")))
	p.shows("#status", user+" in lobby")
	return p
}

func (p chatPage) send(button, text string) {
	p.t.Helper()
	do(p.t, p.ctx, text, chromedp.SendKeys(chromedp.CSS("#text"), text), chromedp.Click(chromedp.CSS(button)))
	until(p.t, p.ctx, "the input is cleared", `document.querySelector("#text").value === ""`)
}

func (p chatPage) shows(selector, text string) {
	p.t.Helper()
	until(p.t, p.ctx, text, fmt.Sprintf("document.querySelector(%q).innerText.includes(%q)", selector, text))
}

func (p chatPage) hasMessages(want string) {
	p.t.Helper()
	until(p.t, p.ctx, want, fmt.Sprintf(`[...document.querySelectorAll("#messages span")].map(e => e.textContent).join("|") === %q`, want))
}

func TestChat(t *testing.T) {
	server := newChatServer(t)
	ann, bob := server.join(t, "ann"), server.join(t, "bob")
	ann.shows("#status", "Online: 2")

	ann.send("#say", "<b>hello</b> @bob")
	bob.hasMessages("<b>hello</b> @bob")
	bob.shows("#status", "Mentions: 1")

	ask[bool](t, ann.ctx, `window.prompt = () => "hi"; document.querySelector("#messages button").click(); true`)
	bob.hasMessages("hi")
	bob.send("#say", "card 4111 1111 1111 1111")
	ann.hasMessages("hi|card [card number]")

	server.stop()
	bob.shows("#status", "Connecting")
	server.start(t)
	ann.send("#ask", "why is the sky blue")
	bob.hasMessages("hi|card [card number]|why is the sky blue|You asked: why is the sky blue")

	if *shots != "" {
		picture, err := chromedp.Run(ann.ctx, chromedp.FullScreenshot(100))
		if err == nil {
			err = os.WriteFile(filepath.Join(*shots, "chat.png"), picture, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	do(t, ann.ctx, "erase", chromedp.Click(chromedp.CSS("#erase")))
	bob.hasMessages("card [card number]|You asked: why is the sky blue")
	bob.shows("#status", "Online: 1")
}
