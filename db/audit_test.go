// SPDX-License-Identifier: Apache-2.0

package db

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAuditRecordFormat(t *testing.T) {
	stored := bytes.TrimSpace(must(os.ReadFile("testdata/audit-record.json")))
	var r AuditRecord
	if err := json.Unmarshal(stored, &r); err != nil || !bytes.Equal(must(json.Marshal(r)), stored) {
		t.Errorf("decoded %+v, %v", r, err)
	}
}

func auditedActions(p *party, i Inspector) (list []string) {
	for r, err := range i.Audit(p.sim.Node(string(i.ops.Node)).Context(p.t.Context()), time.Time{}) {
		if err != nil {
			p.t.Fatal(err)
		}
		if r.Result != "started" {
			list = append(list, r.Action+" "+r.Result)
		}
	}
	return list
}

func TestAuditSurvivesLossOfQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{Expect: sims([]string{"n1@sim", "n2@sim", "n3@sim"})})
		p.start(p.names...)
		p.until(20*time.Second, "three voters", p.settled("3+0", "3+0"))
		ctx, at := p.sim.Node("n3@sim").Context(t.Context()), At("n3@sim")
		if err := At("n1@sim").Upgrade(ctx); err != nil {
			t.Fatal(err)
		}
		if tables, err := at.Tables(ctx); err != nil || len(tables) != 0 {
			t.Errorf("tables that would prevent a restore: %v, %v", tables, err)
		}
		time.Sleep(time.Second) //lint:sleep virtual time: n3 applies the record
		p.crash("n1@sim", "n2@sim")
		time.Sleep(5 * time.Second) //lint:sleep virtual time
		_, _, _ = at.Stale().Get(ctx, "missing", "a")
		if got := auditedActions(p, at.Stale()); !slices.Equal(got, []string{"db upgrade ok"}) {
			t.Errorf("without a quorum: %q", got)
		}
		if _, err := at.Recover(ctx, databaseName(databaseOf(p.dbs["n3@sim"]).member.cluster)); err != nil {
			t.Fatal(err)
		}
		p.until(30*time.Second, "all records", func() bool {
			return slices.Equal(auditedActions(p, at), []string{"db recover ok", "db get failed", "db upgrade ok"})
		})
	})
}

func TestAuditOfRemovedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 3, Options{Expect: sims([]string{"n1@sim", "n2@sim", "n3@sim"})})
		p.start(p.names...)
		p.until(20*time.Second, "three voters", p.settled("3+0", "3+0"))
		ctx, cancel := context.WithTimeout(p.sim.Node("n1@sim").Context(t.Context()), time.Minute)
		defer cancel()
		if err := At("n3@sim").Remove(ctx, "n3@sim"); err != nil {
			t.Fatal(err)
		}
		p.stop("n3@sim")
		if got := auditedActions(p, At("n1@sim")); !slices.Equal(got, []string{"db remove ok"}) {
			t.Errorf("got %q", got)
		}
	})
}

func TestAuditIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParty(t, 1, Options{Expect: sims([]string{"n1@sim"})})
		p.start(p.names...)
		value := append([]byte("{}"), bytes.Repeat([]byte(" "), pageBytes/2)...) // three take two pages
		for _, step := range []struct {
			micros int64
			want   int
		}{{1, 1}, {1, 1}, {2, 2}, {3, 3}, {4, 3}, {4 + auditRetention.Microseconds(), 2}} {
			update(t, p.dbs["n1@sim"], func(tx *Tx) error {
				return appendAudit(tx, []auditRow{{Key: auditKey{step.micros, 1}, Value: value}}, 3*len(value))
			})
			if got := len(auditedActions(p, At("n1@sim"))); got != step.want {
				t.Errorf("step %+v: %d records", step, got)
			}
		}
	})
}
