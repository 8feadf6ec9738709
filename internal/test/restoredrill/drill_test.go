// SPDX-License-Identifier: Apache-2.0

package restoredrill

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

func TestMain(m *testing.M) {
	if os.Getenv("PROVIDER") != "" {
		runService()
		return
	}
	os.Exit(m.Run())
}

// provider charges once for each idempotency key.
type provider struct {
	mu       sync.Mutex
	requests int
	keys     map[string]bool
	charged  map[string]int // by account and item
}

func (p *provider) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	what, key := filepath.Split(r.URL.Path)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests++
	if !p.keys[key] {
		p.keys[key] = true
		p.charged[strings.Trim(what, "/")]++
	}
}

func (p *provider) counts() (requests, charges int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests, len(p.keys)
}

// TestBooksAreExactAfterRestore takes a backup early in a billing run, loses all disks before the run has finished,
// and restores the backup.
func TestBooksAreExactAfterRestore(t *testing.T) {
	needs.Time(t)
	const customers, spacing = 200, 60 * time.Millisecond
	ctx, total := t.Context(), customers*len(items)
	books := &provider{keys: map[string]bool{}, charged: map[string]int{}}
	server := httptest.NewServer(books)
	defer server.Close()
	command, service := harness.Build(t, "../../../cmd/banyan"), harness.Self().WithEnv("PROVIDER="+server.URL)
	c, err := harness.New(t).NewCluster(service, 3, "the-cookie-of-the-restore-drill")
	harness.Check(t, err)
	operate := func(args ...string) string {
		args = append(args, "--node", c.Nodes[0].Name, "--epmd-port", strconv.Itoa(c.EPMDPort), "--cookie-file", c.CookieFile)
		return harness.Run(t, harness.Cmd(command, args...))
	}
	awaitCharges := func(want int) {
		harness.Check(t, c.Await(ctx, "charges", func(context.Context) error {
			if _, charges := books.counts(); charges < want {
				return fmt.Errorf("%d of %d", charges, want)
			}
			return nil
		}))
	}

	harness.Check(t, c.Up(ctx))
	start := time.Now().Add(3 * time.Second)
	for i := range customers {
		due := max(time.Until(start.Add(time.Duration(i)*spacing)), 0)
		_, err := c.Nodes[i%3].Do("POST", fmt.Sprintf("/accounts/c%d/%d", i, due.Milliseconds()), nil)
		harness.Check(t, err)
	}
	awaitCharges(total / 10)
	backup := filepath.Join(c.Dir, "billing.backup")
	operate("db", "backup", backup)
	_, inBackup := books.counts()
	awaitCharges(total * 3 / 4)
	c.KillAll()
	harness.Check(t, os.RemoveAll(filepath.Join(c.Dir, "data")))
	harness.Check(t, os.RemoveAll(filepath.Join(c.Dir, "meet")))

	c.Command = service.WithEnv("BANYAN_RESTORE="+backup, "BANYAN_RESTORE_PAUSED=true")
	harness.Check(t, c.Up(ctx))
	requests, lost := books.counts()
	harness.Check(t, c.Await(ctx, "the alarm", func(ctx context.Context) error {
		args := []string{"alarms", "--node", c.Nodes[1].Name, "--epmd-port", strconv.Itoa(c.EPMDPort), "--cookie-file", c.CookieFile}
		if text, _ := harness.Cmd(command, args...).Run(ctx); !strings.Contains(text, "work is paused") { // an alarm sets the exit code
			return fmt.Errorf("the alarms are %q", text)
		}
		return nil
	}))
	if now, _ := books.counts(); now != requests {
		t.Fatalf("the provider got %d requests from a paused cluster", now-requests)
	}
	operate("job", "resume", "--all")

	harness.Check(t, c.Await(ctx, "the end of the run", func(context.Context) error {
		for i := range customers {
			var a account
			if _, err := c.Nodes[0].Do("GET", fmt.Sprint("/accounts/c", i), &a); err != nil || a != (account{1, 1, 1, instalments}) {
				return fmt.Errorf("account %d has %+v, %v", i, a, err)
			}
		}
		if pending := operate("job", "pending", "-o", "name"); strings.TrimSpace(pending) != "" {
			return fmt.Errorf("pending: %s", pending)
		}
		return nil
	}))
	awaitCharges(total)
	c.KillAll()
	requests, charges := books.counts()
	t.Logf("%d charges after the backup, %d at the loss, %d at the end, in %d requests", inBackup, lost, charges, requests)
	for i := range customers {
		for _, what := range items {
			if n := books.charged[fmt.Sprintf("c%d/%s", i, what)]; n != 1 {
				t.Errorf("c%d was charged %d times for %s", i, n, what)
			}
		}
	}
	if requests == charges {
		t.Error("the restore has repeated nothing, so the drill shows nothing")
	}
}
