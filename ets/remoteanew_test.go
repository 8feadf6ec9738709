// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

func init() { RegisterRemote[int, string]() }

// serveAnew has a process of the node own and serve a table, until stop is called.
func serveAnew(t *testing.T, n *banyan.Node, ordered bool) (stop func()) {
	t.Helper()
	gate, up, down := make(chan struct{}), make(chan error, 1), make(chan struct{})
	_, err := banyan.Go(n, func(self *banyan.Self) error {
		defer close(down)
		var insert func(int, int) error
		var r Reader[int, int]
		if ordered {
			s, err := NewOrderedSet[int, int](self, "anew")
			if err != nil {
				return err
			}
			insert, r = s.Insert, s.Reader
		} else {
			s, err := NewSet[int, int](self, "anew")
			if err != nil {
				return err
			}
			insert, r = s.Insert, s.Reader
		}
		for i := range 5000 {
			_ = insert(i, i)
		}
		_, err := Serve(self, r)
		up <- err
		<-gate
		return errors.New("crash")
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := <-up; err != nil {
		t.Fatal(err)
	}
	return func() { close(gate); <-down; synctest.Wait() }
}

// TestRemoteTableMadeAnew: who reads a table while it ends hears of that, also when there is another of its name by
// then.
func TestRemoteTableMadeAnew(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
			stop := serveAnew(t, c.Node("b@sim"), ordered)
			n := 0
			err := At[int, int]("anew", "b@sim").Each(c.Node("a@sim").Context(t.Context()), func(int, int) bool {
				n++
				if n == 1000 {
					stop()
					stop = serveAnew(t, c.Node("b@sim"), ordered)
				}
				return true
			})
			if !errors.Is(err, ErrNoTable) {
				t.Errorf("ordered %v: %d rows, %v", ordered, n, err)
			}
			stop()
		})
	}
}

// TestRemoteLargeRows: a block may be more than a message can be.
func TestRemoteLargeRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		b := c.Node("b@sim")
		o, err := NewOrderedSet[int, string](b, "ordered")
		if err != nil {
			t.Fatal(err)
		}
		s, err := NewSet[int, string](b, "set")
		if err != nil {
			t.Fatal(err)
		}
		large := strings.Repeat("x", 300_000)
		const rows = 60
		for i := range rows {
			_ = o.Insert(i, large)
			_ = s.Insert(i, large)
		}
		for _, r := range []Reader[int, string]{o.Reader, s.Reader} {
			if _, err := Serve(b, r); err != nil {
				t.Fatal(err)
			}
			seen := map[int]int{}
			err := At[int, string](r.Name(), "b@sim").Each(c.Node("a@sim").Context(t.Context()), func(k int, v string) bool {
				seen[k] += len(v)
				return true
			})
			if err != nil || len(seen) != rows {
				t.Errorf("%s: %d rows, %v", r.Name(), len(seen), err)
			}
			for k, size := range seen {
				if size != len(large) {
					t.Errorf("%s: row %d came %d times", r.Name(), k, size/len(large))
				}
			}
		}
	})
}
