// SPDX-License-Identifier: Apache-2.0

package restoredrill

import (
	"context"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/soak"
	"github.com/banyan-go/banyan/internal/test/soak/workload"
	"github.com/banyan-go/banyan/service"
)

func TestMain(m *testing.M) {
	if os.Getenv(workload.ProgramVariable) == "" {
		os.Exit(m.Run())
	}
	workload.Serve(service.With())
}

// TestBooksAreExactAfterRestore takes a backup early in a billing run, loses all disks before the run has finished,
// and restores the backup.
func TestBooksAreExactAfterRestore(t *testing.T) {
	needs.Time(t)
	const customers, spacing = 200, 60 * time.Millisecond
	ctx := t.Context()
	books := new(workload.Billing)
	provider := httptest.NewServer(books)
	defer provider.Close()
	command := harness.Build(t, "../../../cmd/banyan")
	c, err := harness.New(t).NewCluster(harness.Self(), 3, "the-cookie-of-the-restore-drill")
	harness.Check(t, err)
	setup, err := books.Setup(ctx, c)
	harness.Check(t, err)
	c.Command.Env = append(setup.Env, soak.ProviderVariable+"="+provider.URL)
	client := soak.NewClient(10*time.Second, c.Nodes...)
	client.RetryFor = 0
	operate := func(args ...string) string {
		args = append(args, "--node", c.Nodes[0].Name, "--epmd-port", strconv.Itoa(c.EPMDPort), "--cookie-file", c.CookieFile)
		return harness.Run(t, harness.Cmd(command, args...))
	}
	awaitCharges := func(want int) {
		harness.Check(t, c.Await(ctx, "charges", func(context.Context) error {
			if _, charges, _ := books.Counts(); charges < want {
				return fmt.Errorf("%d of %d", charges, want)
			}
			return nil
		}))
	}

	harness.Check(t, c.Up(ctx))
	start := time.Now().Add(3 * time.Second)
	for i := range customers {
		due := max(time.Until(start.Add(time.Duration(i)*spacing)), 0)
		harness.Check(t, books.Subscribe(ctx, client, due))
	}
	_, _, total := books.Counts()
	awaitCharges(total / 10)
	backup := filepath.Join(c.Dir, "billing.backup")
	operate("db", "backup", backup)
	_, inBackup, _ := books.Counts()
	awaitCharges(total * 3 / 4)
	c.KillAll()
	harness.Check(t, os.RemoveAll(filepath.Join(c.Dir, "data")))
	harness.Check(t, os.RemoveAll(filepath.Join(c.Dir, "meet")))

	c.Command = c.Command.WithEnv("BANYAN_RESTORE=" + backup)
	harness.Check(t, c.Up(ctx))
	requests, lost, _ := books.Counts()
	harness.Check(t, c.Await(ctx, "the alarm", func(ctx context.Context) error {
		args := []string{"alarms", "--node", c.Nodes[1].Name, "--epmd-port", strconv.Itoa(c.EPMDPort), "--cookie-file", c.CookieFile}
		if text, _ := harness.Cmd(command, args...).Run(ctx); !strings.Contains(text, "work is paused") { // an alarm sets the exit code
			return fmt.Errorf("the alarms are %q", text)
		}
		return nil
	}))
	if now, _, _ := books.Counts(); now != requests {
		t.Fatalf("the provider got %d requests from a paused cluster", now-requests)
	}
	operate("job", "resume", "--all")

	harness.Check(t, books.Audit(ctx, client))
	harness.Check(t, c.Await(ctx, "the last jobs", func(context.Context) error {
		if pending := operate("job", "pending", "-o", "name"); strings.TrimSpace(pending) != "" {
			return fmt.Errorf("pending: %s", pending)
		}
		return nil
	}))
	c.KillAll()
	requests, charges, _ := books.Counts()
	t.Logf("%d charges after the backup, %d at the loss, %d at the end, in %d requests", inBackup, lost, charges, requests)
	harness.Check(t, books.CheckCharges())
	if requests == charges {
		t.Error("the restore has repeated nothing, so the drill shows nothing")
	}
}
