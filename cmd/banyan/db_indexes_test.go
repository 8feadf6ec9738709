// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/harness"
)

func TestTablesShowTheirIndexes(t *testing.T) {
	node, flags := shop(t)
	d, err := db.Start(t.Context(), node, db.Options{Expect: []banyan.Atom{node.Name()}})
	harness.Check(t, err)
	defer d.Close()
	byLength := db.Index("length", func(_ int, v string) (int, bool) { return len(v), true })
	_, err = db.NewTable[int, string](t.Context(), d, "notes", byLength)
	harness.Check(t, err)
	try(t, 0, `NAME .* INDEXES *\nnotes .* length.*\n`, flags, "db", "tables", "-o", "wide")
}
