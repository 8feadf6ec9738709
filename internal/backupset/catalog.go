// SPDX-License-Identifier: Apache-2.0

package backupset

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/coldsort"
)

// Catalog has the backups of one service in a store, by database.
//
// A compressed backup names its database, and an uncompressed one has a label. Older builds write uncompressed backups
// without one. Those belong to the oldest database that can have run such a build here: one without a parent, or one
// that writes uncompressed backups itself. A copy does neither. If there is none, they belong to Unknown.
type Catalog struct {
	// Databases are those that have points, in the order of their first ones.
	Databases   []*Database
	Labels      []Label // oldest first
	Retirements []Retirement

	service   string
	labeled   map[slot]string // the name of the database
	unlabeled string          // the database of the points that do not name one
}

// Database has the points of one database.
type Database struct {
	Name, Parent string
	Points       []Point // oldest first; not empty
	// Successors may delete the points. It is empty unless the database is retired.
	Successors []string
}

// slot identifies a full backup by what its name and its label have in common.
type slot struct {
	milli  int64
	origin string // "" if it is uncompressed
}

func (l Label) slot() slot {
	if l.Compressed {
		return slot{l.Time.UnixMilli(), l.Database}
	}
	return slot{milli: l.Time.UnixMilli()}
}

func (p Point) slot() slot { return slot{p.Time.UnixMilli(), p.Origin()} }

// NewCatalog sorts the objects of a store. newcomer is a database without a parent that may have no backup yet, or "".
func NewCatalog(objects []backup.Object, service, newcomer string) *Catalog {
	c := &Catalog{service: service, labeled: map[slot]string{}}
	for _, o := range objects {
		if l, ok := ParseLabel(o.Name); ok && l.Service == service {
			c.Labels = append(c.Labels, l)
		} else if r, ok := parseRetirement(o.Name); ok && r.Service == service {
			c.Retirements = append(c.Retirements, r)
		}
	}
	coldsort.Stable(c.Labels, func(a, b Label) int { return a.Time.Compare(b.Time) })
	parents := map[string]string{}
	for _, l := range c.Labels {
		parents[l.Database] = l.Parent
		if other := c.labeled[l.slot()]; other != "" && other != l.Database {
			c.labeled[l.slot()] = Unknown // two databases have written one file in the same second
		} else {
			c.labeled[l.slot()] = l.Database
		}
	}
	points := slices.DeleteFunc(PointsOf(objects, service), func(p Point) bool { return p.Service != service })
	c.unlabeled = cmp.Or(c.ownerOfUnlabeled(points, parents), newcomer, Unknown)
	for _, p := range points {
		name := c.owner(p)
		d := c.Database(name)
		if d == nil {
			d = &Database{Name: name, Parent: parents[name]}
			c.Databases = append(c.Databases, d)
		}
		d.Points = append(d.Points, p)
	}
	for _, d := range c.Databases {
		d.Successors = c.Successors(d.Name)
	}
	return c
}

func (c *Catalog) ownerOfUnlabeled(points []Point, parents map[string]string) string {
	for _, p := range points {
		if name := c.named(p); name != "" && name != Unknown && (parents[name] == "" || p.Chain == "") {
			return name
		}
	}
	return ""
}

// named returns the database that a point or its label names, or "".
func (c *Catalog) named(p Point) string { return cmp.Or(p.Origin(), c.labeled[p.slot()]) }

func (c *Catalog) owner(p Point) string { return cmp.Or(c.named(p), c.unlabeled) }

// DatabaseOf returns the database of one of the catalog's points.
func (c *Catalog) DatabaseOf(p Point) *Database { return c.Database(c.owner(p)) }

// Owner returns the database of a point or a label, which need not be stored yet. It returns "" for other names.
func (c *Catalog) Owner(name string) string {
	if p, ok := ParseName(name); ok && p.Service == c.service {
		return c.owner(p)
	}
	if l, ok := ParseLabel(name); ok && l.Service == c.service {
		return l.Database
	}
	return ""
}

// Successors returns the databases that may delete the objects of a database, which may have no points left. A
// successor that is retired passes that on to its own.
func (c *Catalog) Successors(database string) []string {
	line := []string{database}
	for i := 0; i < len(line); i++ {
		d := c.Database(line[i])
		for _, r := range c.Retirements {
			if r.Database == line[i] && (d == nil || !d.Newest().Time.After(r.Time)) && !slices.Contains(line, r.Successor) {
				line = append(line, r.Successor)
			}
		}
	}
	return append([]string(nil), line[1:]...)
}

// Database returns the database of a name, or nil if it has no points.
func (c *Catalog) Database(name string) *Database {
	if i := slices.IndexFunc(c.Databases, func(d *Database) bool { return d.Name == name }); i >= 0 {
		return c.Databases[i]
	}
	return nil
}

// Find is Database for a name that a user has given.
func (c *Catalog) Find(name string) (*Database, error) {
	if d := c.Database(name); d != nil {
		return d, nil
	}
	return nil, fmt.Errorf(`there are no backups of database %q: "banyan backup ls" lists the databases`, name)
}

// PointsOf returns the points of a database, oldest first, in a new slice.
func (c *Catalog) PointsOf(database string) []Point {
	if d := c.Database(database); d != nil {
		return slices.Clone(d.Points)
	}
	return nil
}

// Orphans returns the labels that have no backup: it has been deleted, has failed, or is being written.
func (c *Catalog) Orphans() []Label {
	used := map[slot]bool{}
	for _, d := range c.Databases {
		for _, p := range d.Points {
			if p.Since == 0 {
				used[p.slot()] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(c.Labels), func(l Label) bool { return used[l.slot()] })
}

// Retire returns the retirement of a database, for the caller to store.
func (c *Catalog) Retire(database, successor string) (Retirement, error) {
	gone, err := c.Find(database)
	if err != nil {
		return Retirement{}, err
	}
	remains, err := c.Find(successor)
	switch {
	case err != nil:
		return Retirement{}, err
	case remains == gone:
		return Retirement{}, fmt.Errorf("database %s cannot succeed itself: name the one that remains", database)
	case remains.Retired():
		return Retirement{}, fmt.Errorf("database %s is retired: name one that still writes backups, or wait for its next one", successor)
	}
	return Retirement{Service: c.service, Time: gone.Newest().Time, Database: database, Successor: successor}, nil
}

// choose returns the only database that a restore can mean, given its time or zero. Nothing in a store tells the
// successor of a lost database from a test copy of one that is down, so it never guesses.
func (c *Catalog) choose(before time.Time) (*Database, error) {
	candidates := slices.DeleteFunc(slices.Clone(c.Databases), func(d *Database) bool {
		return !before.IsZero() && d.Points[0].Time.After(before)
	})
	if len(candidates) == 0 {
		return c.Databases[0], nil // it has the oldest point, which the error about the time names
	}
	if slices.ContainsFunc(candidates, func(d *Database) bool { return !d.Retired() }) {
		candidates = slices.DeleteFunc(candidates, (*Database).Retired)
	}
	// A copy may have older points than its parent still has.
	if parent := c.Database(candidates[0].Parent); len(candidates) == 1 && parent != nil && !parent.Retired() {
		candidates = append(candidates, parent)
	}
	if len(candidates) == 1 {
		return candidates[0], nil
	}
	var choices []string
	for _, d := range candidates {
		choices = append(choices, fmt.Sprintf("%v ends with %s", d, d.Newest().Name()))
	}
	return nil, fmt.Errorf(`the backups are of different databases: %s: add the name of a backup to the path of the location, `+
		`pass --database to the banyan command, or run "banyan backup retire" for the databases that are gone`, strings.Join(choices, "; "))
}

// Newest returns the last point.
func (d *Database) Newest() Point { return d.Points[len(d.Points)-1] }

// Retired reports whether an operator has retired the database, and it has written nothing since.
func (d *Database) Retired() bool { return len(d.Successors) > 0 }

// String returns the name, with that of the parent.
func (d *Database) String() string {
	if d.Parent == "" {
		return "database " + d.Name
	}
	return "database " + d.Name + " (parent " + d.Parent + ")"
}
