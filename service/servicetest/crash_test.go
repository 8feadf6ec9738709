// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// wallet starts with 100 cents.
type wallet struct {
	Cents int
	Seen  map[string]bool // transfers that it has applied
}

func newWallet(context.Context, *banyan.Self) (*wallet, error) {
	return &wallet{Cents: 100, Seen: map[string]bool{}}, nil
}

var wallets = place.Entities("wallet", newWallet, place.Transactional())

// naiveTransfer debits and then casts to a process, which is not stored. A crash after the commit loses the money.
type naiveTransfer struct {
	To    string
	Cents int
}

func (m naiveTransfer) Call(w *wallet, self *banyan.Self) (int, error) {
	process, err := wallets.Of(m.To).Resolve(self)
	if err != nil {
		return 0, err
	}
	w.Cents -= m.Cents
	return w.Cents, banyan.Cast(self, process, credit{m.Cents})
}

type credit struct{ Cents int }

func (m credit) Cast(w *wallet, _ *banyan.Self) error {
	w.Cents += m.Cents
	return nil
}

// adjust is idempotent, so a client can repeat it.
type adjust struct {
	ID    string
	Cents int
}

func (m adjust) Call(w *wallet, _ *banyan.Self) (int, error) {
	if !w.Seen[m.ID] {
		w.Seen[m.ID] = true
		w.Cents += m.Cents
	}
	return w.Cents, nil
}

type balance struct{}

func (balance) Call(w *wallet, _ *banyan.Self) (int, error) { return w.Cents, nil }

func init() {
	banyan.RegisterCall[naiveTransfer]("%naive_transfer")
	banyan.RegisterCast[credit]("%credit")
	banyan.RegisterCall[adjust]("%adjust")
	banyan.RegisterCall[balance]("%balance")
}

func noMoneyLost(c *servicetest.Cluster) error {
	total := 0
	for _, name := range []string{"ann", "bob"} {
		cents, err := banyan.Call(c.On(0), wallets.Of(name), balance{})
		if err != nil {
			return err
		}
		total += cents
	}
	if total != 200 {
		return fmt.Errorf("the wallets hold %d cents, want 200", total)
	}
	return nil
}

const childVariable = "SERVICETEST_CHILD"

// inChild reports whether this process is the child of runChild.
func inChild() bool { return os.Getenv(childVariable) != "" }

// runChild runs the current test in a child process, where it must fail, and returns its output.
func runChild(t *testing.T, env ...string) string {
	t.Helper()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=2m")
	child.Env = append(append(os.Environ(), childVariable+"=1", "BANYAN_TEST_LOG="), env...)
	out, err := child.CombinedOutput()
	if err == nil || strings.Contains(string(out), "goroutine") {
		t.Fatalf("want a clean failure, got %v:\n%s", err, out)
	}
	return string(out)
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

// TestEveryCrashFindsLostCast is the example in docs/testing.md.
func TestEveryCrashFindsLostCast(t *testing.T) {
	needs.Time(t)
	if inChild() {
		servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
			_, _ = banyan.Call(c.On(0), wallets.Of("ann"), naiveTransfer{To: "bob", Cents: 30}) // the crash may fail it
		}, noMoneyLost, wallets, servicetest.FewShards())
		return
	}
	out := runChild(t)
	lost := "the wallets hold 170 cents, want 200"
	wantText(t, out, lost, "after commit wallet:ann #1  <- KILLED", "restarted", "BANYAN_SEED=")
	replay := regexp.MustCompile(`BANYAN_CRASH='(.*)' go test -run '\^TestEveryCrashFindsLostCast\$'`).FindStringSubmatch(out)
	if replay == nil || strings.Count(out, "\n") > 25 {
		t.Fatalf("want a short report with a command, got:\n%s", out)
	}
	if replay[1] != "after commit wallet:ann #1" {
		t.Errorf("the command replays %q", replay[1])
	}
	wantText(t, runChild(t, "BANYAN_CRASH=before cast wallet:ann #1"), lost)
	wantText(t, runChild(t, "BANYAN_CRASH=soon"), `invalid BANYAN_CRASH="soon"`)
}

// The client calls through the node that has the wallet, so each crash also kills the client's node.
func TestEveryCrashPassesIdempotentRetries(t *testing.T) {
	needs.Time(t)
	runs, failures := 0, 0
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		runs++
		node := c.Where(wallets, "ann")
		for range 10 {
			if _, err := banyan.Call(c.On(node), wallets.Of("ann"), adjust{"deposit-1", 30}); err == nil {
				break
			}
			failures++
			c.Pass(time.Second)
		}
	}, func(c *servicetest.Cluster) error {
		cents, err := banyan.Call(c.On(0), wallets.Of("ann"), balance{})
		if err == nil && cents != 130 {
			err = fmt.Errorf("the wallet holds %d cents, want 130", cents)
		}
		return err
	}, wallets, servicetest.FewShards())
	// The call has three steps, and a killed node never delivers its reply.
	if runs != 4 || failures < 3 {
		t.Errorf("got %d runs and %d failed calls, want 4 and at least 3", runs, failures)
	}
}

// Each run uses another key, so the steps of the first run never occur again.
func TestEveryCrashWithGeneratedKeys(t *testing.T) {
	needs.Time(t)
	t.Setenv("BANYAN_CRASH_RUNS", "1")
	small := place.Entities("small", newWallet, place.Transactional(), place.Shards(4))
	var runs, starts atomic.Int64
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		_, _ = banyan.Call(c.On(0), small.Of(fmt.Sprint(runs.Add(1))), adjust{"t1", 1})
	}, func(*servicetest.Cluster) error { return nil }, small, countStarts(&starts))
	if runs.Load() != 3 || starts.Load() != 3*3+1 {
		t.Errorf("got %d runs and %d starts of a node, want 3 and 10", runs.Load(), starts.Load())
	}
}

// mortal counts calls of Terminate.
type mortal struct {
	N          int
	terminated *atomic.Int64 `place:"-"`
}

func (m *mortal) Terminate(*banyan.Self, error) { m.terminated.Add(1) }

type bump struct{}

func (bump) Call(m *mortal, _ *banyan.Self) (int, error) { m.N++; return m.N, nil }

func init() { banyan.RegisterCall[bump]("%bump") }

func TestCrashIsNotGraceful(t *testing.T) {
	needs.Time(t)
	t.Setenv("BANYAN_CRASH", "before commit mortal:k #1")
	var terminated atomic.Int64
	mortals := place.Entities("mortal", func(context.Context, *banyan.Self) (*mortal, error) {
		return &mortal{terminated: &terminated}, nil
	}, place.Transactional(), place.Shards(4))
	servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
		_, _ = banyan.Call(c.On(c.Where(mortals, "k")), mortals.Of("k"), bump{})
	}, func(c *servicetest.Cluster) error {
		if n, err := banyan.Call(c.On(0), mortals.Of("k"), bump{}); err != nil || n != 1 || terminated.Load() != 0 {
			t.Errorf("got %d, %v after %d calls of Terminate; want 1 and none", n, err, terminated.Load())
		}
		return nil
	}, mortals)
}

// An error that the scenario reports to the caller's t stops the runs and gets a history too.
func TestEveryCrashReportsScenarioError(t *testing.T) {
	needs.Time(t)
	if inChild() {
		small := place.Entities("small", newWallet, place.Transactional(), place.Shards(4))
		servicetest.EveryCrash(t, func(c *servicetest.Cluster) {
			if _, err := banyan.Call(c.On(c.Where(small, "k")), small.Of("k"), adjust{"t1", 1}); err != nil {
				t.Error(err)
			}
		}, func(*servicetest.Cluster) error { return nil }, small)
		return
	}
	out := runChild(t)
	wantText(t, out, "before commit small:k #1  <- KILLED")
	if strings.Count(out, "KILLED") != 1 {
		t.Errorf("want one report, got:\n%s", out)
	}
}

func TestEveryCrashWithoutSteps(t *testing.T) {
	if inChild() {
		servicetest.EveryCrash(t, func(*servicetest.Cluster) {}, func(*servicetest.Cluster) error { return nil })
		return
	}
	wantText(t, runChild(t), "the scenario has no step to crash at")
}
