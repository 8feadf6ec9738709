// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

type document struct {
	Last  revise
	Parts place.Map[[1]byte, revise]
}

type revise struct {
	B []byte
	R json.RawMessage
}

var revisions = place.Log[revise]("revisions")

func (r revise) Call(d *document, self *banyan.Self) (bool, error) {
	d.Last = r
	d.Parts.Set([1]byte{'k'}, r)
	return true, revisions.Append(self, r)
}

func init() { banyan.RegisterCall[revise]("%test_revise") }

func TestTypedViews(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t, "wal_level=logical")
	documents := place.Entities("document", func(context.Context, *banyan.Self) (*document, error) { return &document{}, nil },
		place.Transactional(), place.Shards(1), revisions)
	write := func(r revise) {
		node, err := service.Open(t.Context(), "docs", append(conformance.NodeArgs(t), "-node", "docs@127.0.0.1",
			"-postgres", s.URL+"&banyan_prefix=d", "-log-level", "error"), documents, Backend())
		check(t, err)
		ctx, cancel := context.WithTimeout(node.Node.Context(t.Context()), time.Minute)
		defer cancel()
		_, err = banyan.Call(ctx, documents.Of("a"), r)
		check(t, err)
		check(t, node.Close())
	}
	expect := func(sql, want string) {
		t.Helper()
		if got := query(t, s.Postgres, sql); got != want {
			t.Errorf("%s: got %s, want %s", sql, got, want)
		}
	}
	const plain, typed = `{"B": "12", "R": "[1]"}`, `{"B": "3132", "R": [1]}`
	const last = "SELECT state->'Last' FROM d_entities_v2 WHERE kind = 'document'"
	first := revise{[]byte("12"), []byte("[1]")}
	write(first)
	expect(last, typed)
	expect("SELECT element, value FROM d_elements_v2", `"6b"|`+typed)
	expect("SELECT entry FROM d_logs_v2", typed)
	expect("SELECT state->'Last' FROM d_entities WHERE kind = 'document'", plain)
	expect("SELECT element, value FROM d_elements", `"k"|`+plain)
	expect("SELECT entry FROM d_logs", plain)
	const sample = "testdata/typed.sql"
	if shouldWrite(sample) {
		dumpSample(t, s, sample)
	}

	query(t, s.Postgres, "UPDATE d_rows SET version = nextval('d_versions') WHERE kind = 'document'") // and not the copy
	expect(last, plain)
	write(revise{R: []byte(`"\u0000"`)}) // jsonb cannot hold it, and the earlier copy must go
	expect("SELECT count(typed) FROM d_rows WHERE kind = 'document'", "0")

	// A new column would stop the subscribers of a published table.
	query(t, s.Postgres, "ALTER TABLE d_rows DROP typed CASCADE; DROP FUNCTION d_commit_2; CREATE PUBLICATION p FOR TABLE d_rows")
	write(revise{B: []byte("3")})
	expect("SELECT to_regclass('d_entities_v2') IS NULL", "t")
	query(t, s.Postgres, "ALTER TABLE d_rows ADD typed jsonb")
	write(first)
	expect(last, typed)

	// The typed copies in a stored sample remain visible.
	s = pgtest.New(t)
	loadSample(t, s, sample)
	write(revise{[]byte("3"), []byte("4")})
	expect(last, `{"B": "33", "R": 4}`)
	expect("SELECT entry FROM d_logs_v2 WHERE entry->>'B' <> '33'", typed)
}
