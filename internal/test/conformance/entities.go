// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
)

// Run runs the suite.
func Run(t *testing.T, b Backend) {
	t.Run("logs and indexes", func(t *testing.T) { testLogs(t, b) })

	c := Start(t, b, 3)
	for _, test := range []struct {
		name string
		run  func(*testing.T, *Cluster)
	}{{"tables", testTables}, {"table indexes", testTableIndexes},
		{"schema", testSchema}, {"serializable", testSerializable}, {"reread", testReread},
		{"nested", testNestedUpdates}, {"dropped", testDroppedTable}, {"follow", testFollow},
		{"names", testNames}} {
		t.Run(test.name, func(t *testing.T) { test.run(t, c) })
	}

	c.Fill()
	c.Verify()
	c.queueAudits()
	c.Stop(0)
	c.StartAll()
	c.Verify()
	_, err := place.At(c.Nodes[0].Node.Name()).Reshard(c.On(0), "account", 16)
	Check(t, err)
	c.Verify()
	c.restoreKeys()
	c.Verify()
	c.remind("restart")
	c.StopAll()
	c.StartAll()
	c.Verify()
	c.awaitStatement("restart")
	c.finishAudits()
	c.verifyAuditTrail("entity reshard")
}

func (c *Cluster) verifyAuditTrail(action string) {
	for r, err := range db.At(c.Nodes[1].Node.Name()).Audit(c.On(1), time.Time{}) {
		Check(c.t, err)
		if r.Action == action && r.Result == "ok" {
			return
		}
	}
	c.t.Errorf("the audit trail lacks %q", action)
}

// Move fills a service on one backend, and restores its backup on another.
func Move(t *testing.T, from, to Backend) {
	c := Start(t, from, 1)
	c.Fill()
	c.Verify()
	c.remind("move")
	token := c.Token("moved")
	name := filepath.Join(t.TempDir(), "backup")
	f, err := os.Create(name)
	Check(t, err)
	Check(t, errors.Join(c.Nodes[0].DB.Backup(t.Context(), f), f.Close()))
	_, early := c.Bank.mailed.Load("move")
	c.StopAll()

	c = Start(t, to, 3, "-restore", name, "-restore-paused=false")
	c.Verify()
	if !early {
		c.awaitStatement("move")
	}
	if now := c.Token("moved"); now <= token {
		t.Errorf("token %d after %d", now, token)
	}
}

const accounts = 24

// account has characters that are special in SQL, in arrays and in JSON.
func account(i int) string { return fmt.Sprintf("%02d '\"\\,{}@\x00é", i%accounts) }

func city(i int) string { return []string{"Oslo", "O'Hare"}[i%2] }

func (c *Cluster) notes() *db.Table[int, string] {
	table, err := db.NewTable[int, string](c.On(0), c.Nodes[0].DB, "notes", db.Partitioned(), db.Replicas(5))
	Check(c.t, err)
	return table
}

// Fill gives account i the balance 100+i, and then moves 10 from each account to the next.
func (c *Cluster) Fill() {
	c.t.Helper()
	of := c.Bank.Accounts.Of
	Check(c.t, together(accounts, func(i int) error {
		_, err := banyan.Call(c.On(i), of(account(i)), Deposit{int64(100 + i)}, place.Once("opening"))
		return err
	}))
	Check(c.t, together(accounts, func(i int) error {
		ctx := c.On(i)
		_, described := banyan.Call(ctx, of(account(i)), Describe{account(i), city(i)})
		_, moved := banyan.Call(ctx, of(account(i)), transfer{account(i + 1), 10})
		if _, err := banyan.Call(ctx, of(account(i)), transfer{account(i + 1), 1000}); !errors.Is(err, errFunds) {
			return fmt.Errorf("an overdraft: %v", err)
		}
		return errors.Join(described, moved)
	}))
	notes := c.notes()
	Check(c.t, c.Nodes[0].DB.Update(c.On(0), func(tx *db.Tx) error { // a row and a post commit together
		return errors.Join(notes.Put(tx, 7, "bonus"), place.PostTx(tx, of("bonus"), credit{2}), place.Post(tx.Context(), of("bonus"), credit{3}))
	}))
	if err := c.Nodes[0].DB.Update(c.On(0), func(tx *db.Tx) error {
		Check(c.t, place.Post(tx.Context(), of("bonus"), credit{100}))
		return errFunds
	}); !errors.Is(err, errFunds) {
		c.t.Fatal(err)
	}
}

// Verify checks what Fill has stored.
func (c *Cluster) Verify() {
	c.t.Helper()
	t, kind := c.t, c.Bank.Accounts
	Eventually(t, func() error {
		n, err := banyan.Call(c.On(0), c.Bank.ledger, transfers{})
		bonus, failed := banyan.Call(c.On(1), kind.Of("bonus"), Deposit{})
		return errors.Join(err, failed, equal("transfers", n, accounts), equal("bonus", bonus, 5), together(accounts, func(i int) error {
			balance, err := banyan.Call(c.On(i+1), kind.Of(account(i)), Deposit{})
			return errors.Join(err, equal("balance", balance, int64(100+i)))
		}))
	})
	Check(t, together(accounts, func(i int) error {
		first, err := banyan.Call(c.On(i+2), kind.Of(account(i)), Deposit{int64(100 + i)}, place.Once("opening"))
		a, ok, failed := kind.Peek(c.On(i), account(i))
		if err != nil || !ok {
			return fmt.Errorf("%q: found %v: %w", account(i), ok, errors.Join(err, failed))
		}
		note, _ := a.Notes.Get(account(i))
		return errors.Join(equal("stored reply", first, int64(100+i)), equal("stored balance", a.Balance, int64(100+i)),
			equal("owner", a.Owner.Name, account(i)), equal("year", a.Opened.Year(), 2020), equal("note", fmt.Sprint(note), "[1 2]"))
	}))
	var listed, inOslo, want []string
	for key, err := range kind.Keys(c.On(1), "") {
		Check(t, err)
		if strings.Contains(key, "é") {
			listed = append(listed, key)
		}
	}
	Eventually(t, func() error {
		inOslo = nil
		for hit, err := range c.Bank.byCity.Lookup(c.On(2), "Oslo") {
			if err != nil {
				return err
			}
			inOslo = append(inOslo, hit.Key)
		}
		return nil
	})
	for i := 0; i < accounts; i += 2 {
		want = append(want, account(i))
	}
	if len(listed) != accounts || !slices.IsSorted(listed) || !slices.Equal(inOslo, want) {
		t.Errorf("keys %q; in Oslo %q", listed, inOslo)
	}
	notes := c.notes()
	Check(t, c.Nodes[0].DB.View(c.On(0), func(tx *db.Tx) error {
		note, err := notes.Get(tx, 7)
		return errors.Join(err, equal("note", note, "bonus"))
	}))
}

// remind sets a reminder that runs a job. As a rule it is due after the nodes have stopped.
func (c *Cluster) remind(key string) {
	_, err := banyan.Call(c.On(0), c.Bank.Accounts.Of(key), schedule{3 * time.Second})
	Check(c.t, err)
}

func (c *Cluster) awaitStatement(key string) {
	c.t.Helper()
	Eventually(c.t, func() error {
		_, mailed := c.Bank.mailed.Load(key)
		return equal("a statement was mailed", mailed, true)
	})
}
