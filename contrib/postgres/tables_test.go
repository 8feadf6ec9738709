// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
	"github.com/banyan-go/banyan/service"
)

func TestTables(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	c := conformance.Start(t, at(s.URL), 5) // all create the schema at once
	other := conformance.Start(t, fresh(s.URL), 1)
	deposit(t, c, 0, 5, 5)
	deposit(t, other, 0, 7, 7)
	_, err := banyan.Call(c.On(1), c.Bank.Accounts.Of("ann"), conformance.Describe{Name: "Ann\x00\xff", City: "Oslo"})
	check(t, err)
	for sql, want := range map[string]string{
		"SELECT count(*) FROM banyan_bank_schema": "2",
		"SELECT count(*) FROM banyan_bank_leases": "5",
		"SELECT key, state->'Balance', state->'Owner'->>'City', state->>'From' FROM banyan_bank_entities WHERE kind = 'account'": "ann|5|Oslo|7f000001",
		"SELECT key, value FROM banyan_bank_elements": "ann|[1, 2]",
	} {
		if got := query(t, s.Postgres, sql); got != want {
			t.Errorf("%s: got %q, want %q", sql, got, want)
		}
	}
	c.StopAll()

	query(t, s.Postgres, "INSERT INTO banyan_bank_schema VALUES (99, 99, 'bank', 1)")
	for _, test := range []struct{ service, url, want string }{
		{"bank", s.URL, "run a newer build"},
		{"shop", s.URL + "&banyan_prefix=banyan_bank", `belong to the service "bank"`},
		{"bank", s.URL + "&banyan_prefix=x%3Bdrop", "invalid table prefix"},
		{"bank", sqlserver.URL("absent", s.Port), `"absent" does not exist`},
		{"bank", "postgres://ann:sec ret@:x/", "invalid connection URL"},
		{"bank", "", "is empty"},
	} {
		node, err := service.Open(t.Context(), test.service, append(conformance.NodeArgs(t), "-postgres", test.url), Backend())
		if text := fmt.Sprint(err); !strings.Contains(text, test.want) || strings.Contains(text, "sec ret") {
			t.Errorf("%s: got %v, want %q", test.url, err, test.want)
		}
		if err == nil {
			check(t, node.Close())
		}
	}
}

var writeSample = flag.Bool("write-sample", false, "write the sample of a new schema version")

// TestSample opens the tables of each schema version.
func TestSample(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"schema-1", "schema-2"} {
		t.Run(name, func(t *testing.T) { testSample(t, "testdata/"+name+".sql") })
	}
}

func testSample(t *testing.T, sample string) {
	if shouldWrite(sample) {
		s := pgtest.New(t)
		c := conformance.Start(t, at(s.URL), 1)
		c.Fill()
		c.Verify()
		c.StopAll()
		dumpSample(t, s, sample)
	}
	s := pgtest.New(t)
	loadSample(t, s, sample)
	conformance.Start(t, at(s.URL), 2).Verify()
}

// shouldWrite reports whether to write a sample. An existing one is never replaced.
func shouldWrite(sample string) bool {
	_, err := os.Stat(sample)
	return *writeSample && err != nil
}

func dumpSample(t *testing.T, s *pgtest.Server, sample string) {
	t.Helper()
	dump, err := exec.Command(sqlserver.Program("pg_dump"), "--no-owner", s.URL).Output()
	check(t, err)
	var kept []byte
	for line := range bytes.Lines(dump) { // without what only newer versions of psql know
		if !bytes.HasPrefix(line, []byte(`\restrict`)) && !bytes.HasPrefix(line, []byte(`\unrestrict`)) {
			kept = append(kept, line...)
		}
	}
	check(t, os.WriteFile(sample, kept, 0o644))
}

func loadSample(t *testing.T, s *pgtest.Server, sample string) {
	t.Helper()
	if out, err := exec.Command(sqlserver.Program("psql"), "-Xq", "-v", "ON_ERROR_STOP=1", "-f", sample, s.URL).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestTablesInASchemaWithoutUsage(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	query(t, s.Postgres, `CREATE SCHEMA hidden; CREATE TABLE hidden.banyan_bank_schema (); CREATE ROLE app LOGIN;
		GRANT CREATE ON SCHEMA public TO app; ALTER ROLE app SET search_path = hidden, public`)
	node, err := service.Open(t.Context(), "bank", append(conformance.NodeArgs(t), "-postgres", s.URL+"&user=app"), Backend())
	if err == nil {
		check(t, node.Close())
	}
	if !strings.Contains(fmt.Sprint(err), "needs USAGE") {
		t.Errorf("got %v", err)
	}
}

var commits = flag.Int("commits", 100_000, "the number of commits in TestTablesStayBounded")

func TestTablesStayBounded(t *testing.T) {
	needs.Nightly(t)
	s := pgtest.New(t)
	node, err := service.Open(t.Context(), "bank", append(conformance.NodeArgs(t), "-postgres", s.URL), Backend())
	check(t, err)
	defer node.Close()
	table, err := db.NewTable[int, int](t.Context(), node.DB, "counters", db.Partitioned())
	check(t, err)
	const parts, writers = 5, 8
	for part := range parts {
		var all sync.WaitGroup
		for w := range writers {
			all.Go(func() {
				for i := w; i < *commits/parts; i += writers {
					if err := node.DB.Update(t.Context(), func(tx *db.Tx) error { return table.Put(tx, i%1000, i) }); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		all.Wait()
		size, err := strconv.Atoi(query(t, s.Postgres, "SELECT sum(pg_total_relation_size(relid)) FROM pg_stat_user_tables"))
		t.Logf("%d bytes after %d commits", size, (part+1)**commits/parts)
		if err != nil || size > 4<<20 {
			t.Fatalf("the tables have grown: %v", err)
		}
	}
}
