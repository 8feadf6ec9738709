// SPDX-License-Identifier: Apache-2.0

package db

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
)

func TestProcessFindsDatabaseAndTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOutageTest(t, 3)
		count := func(self *banyan.Self) error {
			d, err := Of(self)
			if err != nil {
				return err
			}
			if d != o.dbs[string(self.Node().Name())] {
				return errors.New("it is the database of another node")
			}
			rows, err := TableOf[string, int](d, "rows")
			if err != nil {
				return err
			}
			return d.Update(self, func(tx *Tx) error { return Add(tx, rows, "visits", 1) })
		}
		run := func(name string) error {
			result := make(chan error, 1)
			if _, err := banyan.Go(o.sim.Node(name), func(self *banyan.Self) error { result <- count(self); return nil }); err != nil {
				return err
			}
			return <-result
		}
		for _, name := range o.names {
			o.says("before NewTable", run(name), "call db.NewTable")
			partitioned[string, int](t, o.dbs[name], "rows")
			if err := run(name); err != nil {
				t.Error(err)
			}
		}
		d := o.dbs["n1@sim"]
		if sum, err := total(t.Context(), d, partitioned[string, int](t, d, "rows")); sum != 3 {
			t.Error(sum, err)
		}
		if _, err := TableOf[string, string](d, "rows"); !errors.Is(err, ErrType) {
			t.Errorf("with other types: %v", err)
		}
		if _, err := Start(t.Context(), o.sim.Node("n1@sim"), Options{}); err == nil || run("n1@sim") != nil {
			t.Errorf("a second Start has displaced the first: %v", err)
		}
		if err := d.Drop(t.Context(), "rows"); err != nil {
			t.Fatal(err)
		}
		o.says("after Drop", run("n1@sim"), "call db.NewTable")
		o.close("n1@sim")
		o.says("after Close", run("n1@sim"), "node n1@sim has no open database")
		_, err := Of(t.Context())
		o.says("without a node", err, "belongs to no node")
	})
}
