// SPDX-License-Identifier: Apache-2.0

package browser

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// start builds a program of the repository and runs it until the test ends. It gives the address after a word
// that the program prints.
func start(t *testing.T, word, program string, args ...string) (url string) {
	t.Helper()
	c := exec.CommandContext(t.Context(), build(t, program), args...)
	c.Cancel = func() error { return c.Process.Signal(os.Interrupt) }
	c.WaitDelay = 10 * time.Second
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	c.Stderr = os.Stderr
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	found := make(chan string, 1)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if f := strings.Fields(lines.Text()); len(f) > 0 && strings.HasPrefix(lines.Text(), word) {
				select {
				case found <- f[len(f)-1]:
				default: // it says it again
				}
			}
		}
		_ = c.Wait() // it was interrupted
	}()
	t.Cleanup(func() { <-done })
	select {
	case url = <-found:
		return url
	case <-done:
		t.Fatal("the program has ended")
	case <-time.After(time.Minute):
		t.Fatal("the program prints no address")
	}
	return ""
}

// logIn opens a link as a user does, and returns the base URL of its observer.
func logIn(t *testing.T, ctx context.Context, link string) (url string) {
	t.Helper()
	page, _, _ := strings.Cut(link, "#")
	do(t, ctx, "the link", chromedp.Navigate(link))
	until(t, ctx, "the page is open, and its address has no secret",
		`document.readyState === "complete" && document.querySelector("nav") && location.href === "`+page+`"`)
	return page[:strings.LastIndexByte(page, '/')+1]
}

// usersFile writes a file for -admin-auth with one user, whose secret is testSecret.
func usersFile(t *testing.T, role string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(file, []byte("ann "+role+" "+testSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

const testSecret = "the-secret-of-this-test"

// shop returns the link to an observer with three nodes to see.
func shop(t *testing.T) string {
	return start(t, "open", "./examples/13-observer", "-http", "127.0.0.1:0")
}

// build compiles a program of any module of the repository, and returns the executable.
func build(t *testing.T, program string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "program")
	c := exec.Command("go", "build", "-o", file)
	c.Dir = filepath.Join("../..", program)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return file
}
