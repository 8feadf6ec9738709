// SPDX-License-Identifier: Apache-2.0

package billing

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/chromium"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/threenodes"
	"github.com/banyan-go/banyan/service"
)

// TestMain lets the test binary run as a node of the service.
func TestMain(m *testing.M) {
	if os.Getenv("BILLING_NODE") != "" {
		service.Main("billing", Parts...)
		return
	}
	os.Exit(m.Run())
}

func startNodes(t *testing.T) *threenodes.Nodes {
	return threenodes.Start(t, os.Args[0], "BILLING_NODE=1", "BILLING_EXPORTS="+t.TempDir())
}

// request returns the status and the body of a response, or 0 and the text of an error.
func request(t *testing.T, method, url, key, body string) (int, string) {
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	r.Header.Set("Idempotency-Key", key)
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

// write repeats a request on the next node until it succeeds.
func write(t *testing.T, nodes *threenodes.Nodes, method, path, key, body string) error {
	for i, deadline := 0, time.Now().Add(time.Minute); ; i++ {
		status, text := request(t, method, nodes.URL(i%threenodes.Count, path), key, body)
		if status == http.StatusOK {
			return nil
		}
		if status != 0 && status != http.StatusServiceUnavailable || time.Now().After(deadline) || t.Context().Err() != nil {
			return fmt.Errorf("%s %s: %d %s", method, path, status, text)
		}
		<-time.After(20 * time.Millisecond)
	}
}

// Each node serves a page, and is killed in turn while usage is reported. So every page loses its connection, and the
// account loses its node.
func TestHistoryInBrowser(t *testing.T) {
	needs.Time(t)
	browser := chromium.Start(t)
	nodes := startNodes(t)
	if err := write(t, nodes, "PUT", "/accounts/ann", "", signUp("ann", "ann", "pro")); err != nil {
		t.Fatal(err)
	}
	var pages []*chromium.Page
	for i := range threenodes.Count {
		pages = append(pages, browser.Open(nodes.URL(i, "/?account=ann")))
	}

	reports := 0 // read after done is closed
	stop, done := make(chan struct{}), make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Second / rate):
			}
			reports++
			if err := write(t, nodes, "POST", "/accounts/ann/usage", fmt.Sprint(reports), fmt.Sprintf(`{"units":%d}`, reports)); err != nil {
				t.Error(err)
				return
			}
		}
	}()
	grows := func(p *chromium.Page) {
		t.Helper()
		p.Await("$('status').textContent === 'Live' && (window.before = $('history').children.length, true)")
		p.Await("$('history').children.length >= before + 10")
	}

	for i, victim := range pages {
		grows(victim)
		nodes.Kill(i)
		victim.Await("$('status').textContent === 'Reconnecting…'")
		grows(pages[(i+1)%len(pages)]) // the victim misses these entries
		nodes.Run(i)
		nodes.Ready()
		grows(victim)
	}
	close(stop)
	<-done
	for _, p := range pages {
		p.Await(fmt.Sprintf(`$('history').children.length === %d && [...document.querySelectorAll('li span')]
			.every((e, i) => e.textContent === (i ? 'used ' + i : 'signed up for pro'))`, reports+1))
	}
	t.Logf("each page shows %d entries, once and in order", reports+1)
}

// The times depend on the machine, so only the counts are checked.
func TestImportAndExportAtScale(t *testing.T) {
	needs.Nightly(t)
	const n = 20_000
	nodes := startNodes(t)
	file, _ := records(n)

	// On a busy machine, a signup can time out while all three nodes compact their stores. The remedy of the README is
	// to send the file again.
	const attempts = 3
	start := time.Now()
	status, body := request(t, "PUT", nodes.URL(0, "/admin/import"), "", file)
	for attempt := 1; attempt < attempts && status == http.StatusServiceUnavailable; attempt++ {
		t.Logf("sending the file again after %v: %s", time.Since(start).Round(time.Millisecond), body)
		status, body = request(t, "PUT", nodes.URL(0, "/admin/import"), "", file)
	}
	if want := fmt.Sprintf(`{"accounts":%d,"rejected":{}}`, n); status != http.StatusOK || strings.TrimSpace(body) != want {
		t.Fatalf("import: %d %.500s after %v, want %s", status, body, time.Since(start), want)
	}
	t.Logf("imported %d accounts in %v", n, time.Since(start).Round(time.Millisecond))

	start = time.Now()
	status, body = request(t, "GET", nodes.URL(1, "/admin/export"), "", "")
	t.Logf("exported %d bytes in %v", len(body), time.Since(start).Round(time.Millisecond))
	distinct := map[string]bool{}
	for line := range strings.Lines(body) {
		distinct[line] = true
	}
	if lines := strings.Count(body, "\n"); status != http.StatusOK || lines != n || len(distinct) != n {
		t.Errorf("export: status %d, %d lines, %d distinct, want %d", status, lines, len(distinct), n)
	}
}
