// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// TestMain: the test's program is the nodes, too.
func TestMain(m *testing.M) {
	if os.Getenv("MANUAL_NODE") != "" {
		main()
		return
	}
	flag.Parse()
	os.Exit(m.Run())
}

// The tutorial adds to the output of "banyan new", so this package must have the same cart.
func TestCartIsGenerated(t *testing.T) {
	want, err := os.ReadFile("../../cmd/banyan/internal/scaffold/files/cart.go.tmpl")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile("cart.go"); !strings.HasSuffix(string(got), string(want)) {
		t.Errorf("cart.go differs from cart.go.tmpl (%v): copy it below the license", err)
	}
}

// The tutorial's commands for three nodes work as written, apart from the ports and the directory.
func TestThreeNodesOfTheManual(t *testing.T) {
	needs.Time(t)
	text, err := os.ReadFile("../../docs/start.md")
	if err != nil {
		t.Fatal(err)
	}
	_, steps, _ := strings.Cut(string(text), "## Three nodes on one machine\n")
	_, steps, _ = strings.Cut(steps, "```\n")
	steps, _, _ = strings.Cut(steps, "```\n")
	g := harness.New(t)
	cookie := filepath.Join(g.Dir, "cookie")
	if err := os.WriteFile(cookie, []byte("a-secret-of-this-test"), 0o600); err != nil {
		t.Fatal(err)
	}
	env := []string{"MANUAL_NODE=1", "BANYAN_COOKIE_FILE=" + cookie, fmt.Sprint("BANYAN_EPMD_PORT=", g.Port())}
	var nodes []*harness.Process
	var addrs []string
	for line := range strings.Lines(steps) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(strings.ReplaceAll(line, "/tmp/", g.Dir+"/"))
		switch {
		case len(words) > 0 && words[0] == "export":
			env = append(env, words[1:]...)
		case len(words) > 0 && words[0] == "./shop":
			for i, w := range words {
				if strings.HasPrefix(w, "127.0.0.1:") {
					words[i] = fmt.Sprint("127.0.0.1:", g.Port())
					if words[i-1] == "-http" {
						addrs = append(addrs, words[i])
					}
				}
			}
			cmd := harness.Self(words[1:]...)
			cmd.Env, cmd.Dir = env, g.Dir
			nodes = append(nodes, harness.Start(t, cmd))
		case len(words) > 0:
			t.Errorf("what is this step? %s", line)
		}
	}
	if len(nodes) != 3 || len(addrs) != 3 {
		t.Fatalf("the manual starts %d nodes, of which %d answer:\n%s", len(nodes), len(addrs), steps)
	}
	post := func(node int, path, key string, want int) {
		t.Helper()
		status := 0
		for until := time.Now().Add(time.Minute); time.Now().Before(until); <-time.After(20 * time.Millisecond) {
			r, err := http.NewRequest("POST", "http://"+addrs[node]+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Idempotency-Key", key)
			answer, err := http.DefaultClient.Do(r)
			if err != nil {
				continue // it is starting
			}
			answer.Body.Close()
			status = answer.StatusCode
			if status != http.StatusServiceUnavailable {
				break
			}
		}
		if status != want {
			t.Errorf("POST %s at node %d: %d, want %d", path, node, status, want)
		}
	}
	post(0, "/cart/ann/tea", "item-1", http.StatusOK)
	nodes[0].Kill()
	post(1, "/orders/ann", "order-1", http.StatusOK)
	post(2, "/orders/ann", "order-2", http.StatusConflict)
}
