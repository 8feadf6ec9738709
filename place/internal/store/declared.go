// SPDX-License-Identifier: Apache-2.0

package store

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/childname"
)

// Declared is what a node has declared in all of its starts with the same roles. It is stored as JSON.
type Declared struct {
	Node   string   `json:"node"`
	Roles  []string `json:"roles,omitempty"`  // sorted
	Owners []string `json:"owners,omitempty"` // sorted; see SchemaOwner
	Names  []Name   `json:"names,omitempty"`  // as MergeNames returns them
	Homes  []Name   `json:"homes,omitempty"`  // likewise: where the owners have kept their states
}

// Name is a stored name that owns no states, such as that of a job type.
type Name struct {
	Sort string `json:"sort"`
	Kind string `json:"kind,omitempty"` // of a log or a consumer
	Log  string `json:"log,omitempty"`  // of a consumer
	Name string `json:"name"`
}

// MergeNames returns the sorted union of two lists.
func MergeNames(a, b []Name) []Name {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(a, b Name) int {
		return cmp.Or(cmp.Compare(a.Sort, b.Sort), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Log, b.Log), cmp.Compare(a.Name, b.Name))
	})
	return slices.Compact(all)
}

const (
	declaredOwner = "nodes"
	declaredPart  = "declared"
	// declaredRows bounds the records. Nodes whose names have the same hash replace each other's.
	declaredRows = 1024
)

func declaredKey(node string) schemaKey {
	return schemaKey{declaredOwner, declaredPart, int(hash(node) % declaredRows)}
}

func parseDeclared(row Schema) (n Declared, err error) {
	if err := json.Unmarshal(row.Data, &n); err != nil {
		return n, fmt.Errorf("read the declarations of a node: %w", err)
	}
	return n, nil
}

// DeclaredBy returns the record of a node, which is zero if there is none. Call OpenSchemas first.
func (d *DB) DeclaredBy(ctx context.Context, node string) (Declared, error) {
	var row Schema
	err := d.view(ctx, func(tx *db.Tx) (err error) {
		row, err = tablesOf(d).schemas.Get(tx, declaredKey(node))
		return err
	})
	if err != nil || row.Data == nil {
		return Declared{}, err
	}
	n, err := parseDeclared(row)
	if n.Node != node {
		return Declared{}, err
	}
	return n, err
}

// AllDeclared returns the records of all nodes, also of those that are gone.
func (d *DB) AllDeclared(ctx context.Context) ([]Declared, error) {
	rows, err := d.Schemas(ctx, SchemaKey{declaredOwner, declaredPart})
	list := make([]Declared, len(rows))
	for i := 0; i < len(rows) && err == nil; i++ {
		list[i], err = parseDeclared(rows[i])
	}
	return list, err
}

// RecordDeclared replaces the record of a node.
func (d *DB) RecordDeclared(ctx context.Context, n Declared) error {
	data, err := json.Marshal(n)
	if err != nil {
		return err
	}
	put := func(tx *db.Tx) error { return tablesOf(d).schemas.Put(tx, declaredKey(n.Node), Schema{Data: data}) }
	return untilKnown(ctx, func() error { return d.update(ctx, put) })
}

// SplitOwner is the reverse of SchemaOwner.
func SplitOwner(owner string) (name string, entities bool) {
	_, name, _ = strings.Cut(owner, "/")
	return name, strings.HasPrefix(owner, entitySpace)
}

// Owners returns the kinds that any build has declared, saved or not, and the processes that have a recorded schema.
// Call OpenSchemas first.
func (d *DB) Owners(ctx context.Context) (owners []string, _ error) {
	if err := d.openStates(ctx); err != nil {
		return nil, err
	}
	err := eachRow(ctx, d.db, tablesOf(d).kinds, func(name string, _ kindRow) error {
		if !strings.HasPrefix(name, processPrefix) {
			owners = append(owners, SchemaOwner(name, true))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	prefix := SchemaOwner("", false)
	var processes []string
	err = d.view(ctx, func(tx *db.Tx) error {
		processes = nil
		all := db.Within(schemaKey{Owner: prefix}, schemaKey{prefix + "\xff", "", math.MaxInt})
		for row, err := range tablesOf(d).schemas.All(tx, all) {
			if err != nil {
				return err
			}
			if row.Key.Number == 0 {
				processes = append(processes, row.Key.Owner)
			}
		}
		return nil
	})
	return append(owners, processes...), err
}

// HasState reports whether the database has a state of one of Owners. Of a child with copies it checks the first.
func (d *DB) HasState(ctx context.Context, owner string) (found bool, _ error) {
	name, entities := SplitOwner(owner)
	if entities {
		return d.HasEntities(ctx, name)
	}
	for _, process := range []string{name, childname.Of(name, 0)} {
		err := d.view(ctx, func(tx *db.Tx) error {
			empty, err := d.hasNoRecords(tx, processShard(process))
			found = !empty
			return err
		})
		if err == nil && !found {
			found, err = (&Space{d: d, name: process}).hasLegacyRecords(ctx)
		}
		if err != nil || found {
			return err == nil, err
		}
	}
	return false, nil
}
