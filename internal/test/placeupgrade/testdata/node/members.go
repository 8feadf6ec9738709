// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/workflow"
)

const (
	billsInCluster = 3
	billsPerTenant = 1

	approval workflow.Signal[bool] = "approval"
)

var (
	journal = place.Log[string]("journal")
	members = place.Entities("member", newLedger, place.Transactional(), place.Shards(12), place.Idle(time.Second), journal)
	feed    = journal.Consume("feed", func(_ context.Context, batch []place.Logged[string]) error {
		for _, e := range batch {
			fmt.Println("event consumed", e.Key, e.Entry)
		}
		return nil
	})

	bySeat    = place.Unique("seat", func(c *Claimant) (string, bool) { return c.Seat, c.Seat != "" })
	claimants = place.Entities("claimant", newClaimant, place.Transactional(), place.Shards(12), place.Idle(time.Second), bySeat)

	bills = place.Jobs("bill", bill,
		place.Limit(billsInCluster),
		place.LimitBy(func(b Bill) string { return b.Tenant }, billsPerTenant))
	sweep = place.Cron("sweep", "@every 1s", func(ctx context.Context, _ time.Time) error {
		_, err := banyan.Call(ctx, accounts.Of("sweeps"), Write{"sweep"}, place.Once(place.JobID(ctx)))
		return err
	})

	signup  = workflow.Define("signup", runSignup)
	welcome = workflow.Define("welcome", func(r *workflow.Run, m Enroll) (bool, error) {
		return workflow.Call(r, "greet", vaults.Of(m.Vault), Deposit{m.ID + ".child"})
	})
)

func init() {
	banyan.RegisterCall[Enroll]("%enroll")
	banyan.RegisterCall[Claim]("%claim")
	place.RegisterReminder[Decide]("%decide")
	parts = append(parts, members, feed, claimants, bills, sweep, signup, welcome)

	readers["member"] = peekLedger(members)
	readers["claimant"] = peekClaimant
	readers["journal"] = readJournal
	readers["run"] = readRun

	handlers["POST /enroll/{key}/{id}"] = enroll
	handlers["POST /claim/{key}/{id}"] = claim
	handlers["POST /bills/{node}"] = pendingBills
	handlers["POST /owner/{seat}"] = func(ctx context.Context, r *http.Request) (any, error) {
		key, _, err := bySeat.Find(ctx, r.PathValue("seat"))
		return key, err
	}
}

// Enroll writes to the log, adds jobs and starts a workflow. It returns the length of the ledger.
type Enroll struct {
	ID            string
	Vault, Tenant string
	After         time.Duration
	Reject        bool // the workflow fails, and compensates
}

func (m Enroll) Call(l *Ledger, self *banyan.Self) (int, error) {
	// A rerun also repeats no call to an entity that is only Saved.
	if _, err := banyan.Call(self, accounts.Of("account-"+m.Vault), Write{m.ID + ".nested"}); err != nil {
		return 0, err
	}
	l.add(m.ID)
	return len(l.Entries), errors.Join(
		journal.Append(self, m.ID),
		bills.Add(self, Bill{m.Tenant, m.ID + ".reply"}),
		bills.Add(self, Bill{m.Tenant, m.ID + ".replaced"}, place.After(time.Hour), place.Named(m.ID+".bill")),
		signup.Start(self, m.ID, m),
		place.Remind(self, m.ID, time.Now().Add(m.After), Decide{m}))
}

// Decide signals the workflow, and replaces the named job. By then the other build may hold them.
type Decide struct{ Of Enroll }

func (m Decide) Cast(_ *Ledger, self *banyan.Self) error {
	return errors.Join(
		approval.Send(self, signup.Of(m.Of.ID), !m.Of.Reject),
		bills.Add(self, Bill{m.Of.Tenant, m.Of.ID + ".named"}, place.Named(m.Of.ID+".bill")))
}

func enroll(ctx context.Context, r *http.Request) (any, error) {
	after, err := time.ParseDuration(r.FormValue("after"))
	if err != nil {
		return nil, err
	}
	m := Enroll{
		ID:     r.PathValue("id"),
		Vault:  r.FormValue("vault"),
		Tenant: r.FormValue("tenant"),
		After:  after,
		Reject: r.FormValue("reject") != "",
	}
	return banyan.Call(ctx, members.Of(r.PathValue("key")), m, place.Once(m.ID))
}

func runSignup(r *workflow.Run, m Enroll) (bool, error) {
	reserve := func(ctx context.Context, m Enroll) (bool, error) {
		return banyan.Call(ctx, vaults.Of(m.Vault), Deposit{m.ID + ".step"}, place.Once(workflow.StepID(ctx)))
	}
	release := workflow.UndoCall(vaults.Of(m.Vault), Deposit{m.ID + ".undo"})
	if _, err := workflow.Step(r, "reserve", reserve, m, release); err != nil {
		return false, err
	}
	if err := workflow.Sleep(r, "pause", m.After/2); err != nil {
		return false, err
	}
	approved, err := workflow.Await(r, approval, time.Hour)
	if err != nil {
		return false, err
	}
	if !approved {
		return false, errDeclined
	}
	return workflow.Child(r, "welcome", welcome, m)
}

// readRun presents the status of a run as a ledger with the single entry "ID.STATUS".
func readRun(ctx context.Context, key string) ([]string, error) {
	id := strings.TrimPrefix(key, "run-")
	info, err := signup.Of(id).Get(ctx)
	if errors.Is(err, workflow.ErrNotFound) {
		return nil, nil
	}
	return []string{id + "." + string(info.Status)}, err
}

// readJournal reads the key "journal-MEMBER".
func readJournal(ctx context.Context, key string) (ids []string, err error) {
	for cursor := ""; ; {
		page, next, err := journal.Page(ctx, strings.TrimPrefix(key, "journal-"), cursor, 10, place.Oldest)
		for _, e := range page {
			ids = append(ids, e.Entry)
		}
		if err != nil || next == "" {
			return ids, err
		}
		cursor = next
	}
}

// Bill is a limited job.
type Bill struct{ Tenant, ID string }

func bill(ctx context.Context, b Bill) error {
	defer occupy("cluster", billsInCluster)()
	defer occupy(b.Tenant, billsPerTenant)()
	time.Sleep(20 * time.Millisecond) // the work: without it, jobs would hardly overlap
	return place.Reply(ctx, Credit{b.ID})
}

// pendingBills returns the arguments of some jobs that are stored in the shards of a node.
func pendingBills(ctx context.Context, r *http.Request) (any, error) {
	list, err := pendingJobs(ctx, banyan.Atom(r.PathValue("node")), "bill")
	var args []string
	for _, w := range list {
		args = append(args, w.JSON)
	}
	return args, err
}

// occupy locks one of the files that stand for the permits of a limit. All nodes share them, and the kernel unlocks
// those of a node that is killed. Each caller tries them in order, so it finds one unless the limit is exceeded.
func occupy(name string, limit int) (release func()) {
	for i := range limit {
		f, err := os.Create(filepath.Join(os.Getenv("LEDGER_LOCKS"), fmt.Sprint(name, ".", i)))
		if err != nil {
			fmt.Println("violation", err)
			return func() {}
		}
		if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
			return func() { f.Close() }
		}
		f.Close()
	}
	fmt.Println("violation more than", limit, "jobs are running for", name)
	return func() {}
}

// Claimant competes with others for a seat.
type Claimant struct {
	Seat string
	IDs  []string
}

func newClaimant(context.Context, *banyan.Self) (*Claimant, error) { return &Claimant{}, nil }

type Claim struct{ ID, Seat string }

func (m Claim) Call(c *Claimant, _ *banyan.Self) (int, error) {
	c.Seat = m.Seat
	c.IDs = append(c.IDs, m.ID)
	return len(c.IDs), nil
}

func claim(ctx context.Context, r *http.Request) (any, error) {
	m := Claim{r.PathValue("id"), r.FormValue("seat")}
	length, err := banyan.Call(ctx, claimants.Of(r.PathValue("key")), m, place.Once(m.ID))
	if errors.Is(err, place.ErrTaken) {
		return 0, nil
	}
	return length, err
}

func peekClaimant(ctx context.Context, key string) ([]string, error) {
	c, found, err := claimants.Peek(ctx, key)
	if err != nil || !found {
		return nil, err
	}
	return c.IDs, nil
}
