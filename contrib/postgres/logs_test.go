// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/place"
)

func TestLogsView(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	expect := func(sql, want string) {
		t.Helper()
		if got := query(t, s.Postgres, sql); got != want {
			t.Errorf("%s: got %q, want %q", sql, got, want)
		}
	}
	c, club := conformance.StartClub(t, at(s.URL), 3)
	visit := func(key, note string) {
		t.Helper()
		_, err := banyan.Call(c.On(0), club.Members.Of(key), conformance.Visit{Mail: key, Note: note})
		check(t, err)
	}
	const notes = "SELECT string_agg(key || (entry->>'Note'), ' ' ORDER BY key, cursor) FROM banyan_bank_logs"
	visit("ann", "1")
	visit("ann", "2")
	visit("bob", "\x00")
	expect(notes, "ann1 ann2 bob00")
	expect("SELECT string_agg(key, ' ' ORDER BY key) FROM banyan_bank_entities WHERE kind = 'member'", "ann bob")
	expect("SELECT count(*) FROM banyan_bank_elements", "0")
	page, _, err := club.Visits.Page(c.On(1), "ann", "", 1, place.Newest)
	check(t, err)
	expect(fmt.Sprintf("SELECT kind, key, log, cursor FROM banyan_bank_logs WHERE time = '%s'", page[0].Time.Format(time.RFC3339Nano)),
		"member|ann|visits|"+page[0].Cursor)

	// The entries of a deleted entity are hidden, although they stay for the consumer. A split changes nothing.
	club.Paused.Store(true)
	visit("bob", "3")
	check(t, club.Members.Delete(c.On(1), "bob"))
	visit("bob", "4")
	expect(notes, "ann1 ann2 bob4")
	_, err = place.At(c.Nodes[0].Node.Name()).Reshard(c.On(0), "member", 4)
	check(t, err)
	visit("ann", "5")
	visit("bob", "6")
	expect(notes, "ann1 ann2 ann5 bob4 bob6")
	expect("SELECT count(*) > 0 FROM banyan_bank_rows WHERE state->>'Note' = '3'", "t")
	c.StopAll()

	// Tables from before the view, and a role that may not create it.
	query(t, s.Postgres, `DROP VIEW banyan_bank_logs; REVOKE CREATE ON SCHEMA public FROM PUBLIC; CREATE ROLE app LOGIN;
		GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO app; GRANT USAGE ON banyan_bank_versions TO app`)
	limited, limitedClub := conformance.StartClub(t, at(s.URL+"&user=app"), 1)
	_, err = banyan.Call(limited.On(0), limitedClub.Members.Of("cy"), conformance.Visit{Note: "7"})
	check(t, err)
	expect("SELECT to_regclass('banyan_bank_logs') IS NULL", "t")
	limited.StopAll()
	c.StartAll()
	expect(notes, "ann1 ann2 ann5 bob4 bob6 cy7")
	expect("SELECT count(*) FROM banyan_bank_schema", "2")
}
