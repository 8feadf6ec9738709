// SPDX-License-Identifier: Apache-2.0

package chromium

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

// timeout only keeps a failing test from hanging.
const timeout = time.Minute

// Browser is a Chromium process. Use it and its pages only from the test's goroutine.
type Browser struct {
	t        testing.TB
	commands *os.File
	replies  *os.File
	reader   *bufio.Reader // of replies
	lastID   int
}

// Start runs Chromium until the test finishes.
func Start(t testing.TB) *Browser {
	t.Helper()
	path := find(t)
	profile, err := os.MkdirTemp("", "chromium") // not t.TempDir, which fails if a child process still writes to it
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(profile) })
	cmd := exec.Command(path, "--headless", "--remote-debugging-pipe", "--user-data-dir="+profile, "--disable-gpu",
		"--no-first-run", "--disable-quic", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--disable-background-timer-throttling")
	if os.Geteuid() == 0 { // Chromium does not start as root otherwise
		cmd.Args = append(cmd.Args, "--no-sandbox")
	}
	in, commands := pipe(t)
	replies, out := pipe(t)
	cmd.ExtraFiles = []*os.File{in, out}
	if err := errors.Join(cmd.Start(), in.Close(), out.Close()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = commands.Close() // Chromium then exits, with its child processes
		defer time.AfterFunc(10*time.Second, func() { _ = cmd.Process.Kill() }).Stop()
		_ = cmd.Wait() // its status does not matter
	})
	return &Browser{t: t, commands: commands, replies: replies, reader: bufio.NewReader(replies)}
}

func find(t testing.TB) string {
	t.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	const missing = "no Chromium in PATH: install the package chromium"
	if os.Getenv("BANYAN_BROWSER") != "" {
		t.Fatal(missing)
	}
	fmt.Fprintf(os.Stderr, "SKIPPED %s: %s (BANYAN_BROWSER=1 makes this a failure)\n", t.Name(), missing)
	t.Skip(missing)
	return ""
}

func pipe(t testing.TB) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() }) // they may be closed already
	return r, w
}

type object = map[string]any

// result has the fields of all replies that this package reads.
type result struct {
	TargetID, SessionID string
	Data                []byte
	Result              struct{ Value json.RawMessage }
}

// send runs a command, and returns the error that Chromium reports for it. A broken pipe fails the test.
func (b *Browser) send(session, method string, params object) (result, error) {
	b.t.Helper()
	b.lastID++
	command := object{"id": b.lastID, "method": method, "params": params}
	if session != "" {
		command["sessionId"] = session
	}
	text, err := json.Marshal(command)
	if err == nil {
		_, err = b.commands.Write(append(text, 0))
	}
	err = errors.Join(err, b.replies.SetReadDeadline(time.Now().Add(timeout)))
	for err == nil {
		var reply struct {
			ID     int
			Result result
			Error  *struct{ Message string }
		}
		text, err = b.reader.ReadBytes(0)
		if err == nil {
			err = json.Unmarshal(text[:len(text)-1], &reply)
		}
		switch {
		case err != nil || reply.ID != b.lastID: // an event has no id
		case reply.Error != nil:
			return result{}, errors.New(reply.Error.Message)
		default:
			return reply.Result, nil
		}
	}
	b.t.Fatalf("chromium: %s: %v", method, err)
	return result{}, err
}

func (b *Browser) mustSend(session, method string, params object) result {
	b.t.Helper()
	r, err := b.send(session, method, params)
	if err != nil {
		b.t.Fatalf("chromium: %s: %v", method, err)
	}
	return r
}

// Page is a window of a browser.
type Page struct {
	b       *Browser
	session string
}

// Open starts to load a URL in a new window.
func (b *Browser) Open(url string) *Page {
	b.t.Helper()
	target := b.mustSend("", "Target.createTarget", object{"url": url, "newWindow": true}).TargetID
	return &Page{b, b.mustSend("", "Target.attachToTarget", object{"targetId": target, "flatten": true}).SessionID}
}

// Await evaluates a JavaScript expression repeatedly, until it is true or resolves to true.
func (p *Page) Await(expression string) {
	p.b.t.Helper()
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); <-time.After(50 * time.Millisecond) {
		if p.evaluate(expression) == "true" {
			return
		}
	}
	p.b.t.Fatalf("%s is not true after %v; the page shows %s", expression, timeout, p.evaluate("document.body.innerText"))
}

// evaluate returns a value as JSON, or the text of an error, such as that of a page that is still loading.
func (p *Page) evaluate(expression string) string {
	p.b.t.Helper()
	r, err := p.b.send(p.session, "Runtime.evaluate", object{"expression": expression, "awaitPromise": true})
	if err != nil {
		return err.Error()
	}
	return string(r.Result.Value)
}

// Screenshot writes the page to a PNG file.
func (p *Page) Screenshot(file string) {
	p.b.t.Helper()
	png := p.b.mustSend(p.session, "Page.captureScreenshot", object{"captureBeyondViewport": true}).Data
	if err := os.WriteFile(file, png, 0o600); err != nil {
		p.b.t.Fatal(err)
	}
}
