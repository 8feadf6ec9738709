// SPDX-License-Identifier: Apache-2.0

package s3_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/s3"
	"github.com/banyan-go/banyan/contrib/s3/internal/bucket"
	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/threenodes"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

func TestMain(m *testing.M) {
	if file := os.Getenv(releaseVariable); file != "" {
		runBank(file)
	}
	s3test.Main(m)
}

type account struct {
	Cents int
	Scan  []byte
}

type deposit struct{ Cents int }

func (m deposit) Call(a *account, _ *banyan.Self) (int, error) {
	a.Cents += m.Cents
	return a.Cents, nil
}

func newAccount(context.Context, *banyan.Self) (*account, error) { return &account{}, nil }

var accounts = place.Entities("account", newAccount, place.Transactional(), place.Shards(16), place.Idle(5*time.Second))

func init() { banyan.RegisterCall[deposit]("%deposit") }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func cookieFile(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "cookie")
	check(t, os.WriteFile(file, []byte(threenodes.Cookie), 0o600))
	return file
}

// openBank starts a single node with an empty disk.
func openBank(t *testing.T, args ...string) *service.Embedded {
	t.Helper()
	epmd := strconv.Itoa(erltest.FreePort(t))
	node, err := service.Open(t.Context(), "bank", append(args, "-node", "a@127.0.0.1", "-data", t.TempDir(), "-meet", t.TempDir(),
		"-cookie-file", cookieFile(t), "-epmd", epmd, "-log-level", "error"), accounts, s3.Backups())
	check(t, err)
	t.Cleanup(func() { check(t, node.Close()) })
	return node
}

// awaitPoints returns the restore points as soon as there are some that satisfy ok.
func awaitPoints(t *testing.T, url string, ok func([]backupset.Point) bool) []backupset.Point {
	t.Helper()
	store, err := bucket.Open(url)
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for poll := time.Tick(100 * time.Millisecond); ; <-poll {
		points, err := backupset.List(ctx, store, "bank")
		check(t, err)
		if len(points) > 0 && ok(points) {
			return points
		}
	}
}

// awaitIncrement returns an increment with all that has been committed. The next point may have begun already.
func awaitIncrement(t *testing.T, url string) backupset.Point {
	t.Helper()
	now := time.Now()
	points := awaitPoints(t, url, func(points []backupset.Point) bool {
		last := points[len(points)-1]
		return last.Since > 0 && last.Time.Add(-last.Since).After(now)
	})
	return points[len(points)-1]
}

func TestBackUpAndRestore(t *testing.T) {
	t.Chdir(t.TempDir()) // a service leaves the file "s3:" there
	var requests atomic.Int64
	url := s3test.New(t, func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if requests.Add(1)%17 == 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	}).URL("prod")
	add := func(node *service.Embedded, cents, want int) {
		t.Helper()
		ctx, cancel := context.WithTimeout(node.Context(t.Context()), time.Minute)
		defer cancel()
		if got, err := banyan.Call(ctx, accounts.Of("ann"), deposit{cents}); err != nil || got != want {
			t.Fatalf("balance %d, %v; want %d", got, err, want)
		}
	}
	node := openBank(t, "-backup-dir", url, "-backup-increments", "1s")
	add(node, 1, 1)
	first := awaitIncrement(t, url)
	add(node, 1, 2)
	awaitIncrement(t, url)
	check(t, node.Close())

	node = openBank(t, "-restore", url, "-restore-before", first.Time.Format(time.RFC3339Nano))
	add(node, 0, 1)
	check(t, node.Close())

	add(openBank(t, "-restore", url, "-backup-dir", url, "-backup-every", "1s", "-backup-keep", "1"), 0, 2)
	points := awaitPoints(t, url, func(points []backupset.Point) bool { return points[len(points)-1].Origin() != first.Origin() })
	store, err := bucket.Open(url)
	check(t, err)
	retirement := backupset.Retirement{Service: "bank", Time: time.Now(), Database: first.Origin(), Successor: points[len(points)-1].Origin()}
	check(t, backupset.PutEmpty(t.Context(), store, retirement.Name()))
	awaitPoints(t, url, func(points []backupset.Point) bool { // retention deletes the first chain
		return !slices.ContainsFunc(points, func(p backupset.Point) bool { return p.Chain == first.Chain })
	})
}

func TestInvalidURLIsRefusedAtStart(t *testing.T) {
	args := []string{"-node", "a@127.0.0.1", "-backup-dir", s3test.New(t, nil).URL("") + "&regoin=x"}
	if err := service.Run(t.Context(), "bank", args, s3.Backups()); err == nil || !strings.Contains(err.Error(), `"regoin"`) {
		t.Errorf("got %v", err)
	}
}
