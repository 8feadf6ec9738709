// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/pausepoint"
)

// Remote reads a table of another node, or of this one, by calls to the process that Serve started there. K and V must be what
// they are there.
//
// A Get is a call: about as long as a message there and back, some tens of microseconds on one machine, against 0.1 for
// Lookup. Each and EachIn fetch pages of one block, up to some hundred rows, one call each; all rows within the bounds travel, for a
// function cannot. The table's node copies what it sends, nothing else waits for it.
type Remote[K comparable, V any] struct {
	name, node banyan.Atom
}

// At is the table that a node serves under a name; node "" is the own one. It is not looked for before it is used.
func At[K comparable, V any](name, node banyan.Atom) Remote[K, V] { return Remote[K, V]{name, node} }

// serverName is the registered name of the process that serves a table.
func serverName(table banyan.Atom) banyan.Atom { return "banyan_ets." + table }

// RegisterRemote makes the messages known by which tables of these types are read from other nodes. Both sides call it at
// start-up. K and V need what any type on the wire needs, see banyan.RegisterType.
func RegisterRemote[K comparable, V any]() {
	banyan.RegisterCall[getRow[K, V]]("ets_lookup")
	banyan.RegisterCall[getPage[K, V]]("ets_page")
	banyan.RegisterCall[getSize[K, V]]("ets_size")
	banyan.RegisterType[rowsOnTheWire[K, V]]("{}")
}

func init() {
	banyan.RegisterError("ets.no_row", ErrNoRow)
	banyan.RegisterError("ets.no_table", ErrNoTable)
	banyan.RegisterError("ets.table_type", ErrTableType)
}

// Serve lets other nodes read a table: by starts a process for it, linked if by is a process, which ends when it is stopped
// or, with ErrNoTable, when it is asked and the table is gone. The table must have a name. It takes the place
// of a table of that name that is gone; banyan.ErrNameTaken if it is served already.
func Serve[K comparable, V any](by banyan.Spawner, t Reader[K, V], opts ...banyan.SpawnOption) (banyan.PID, error) {
	if t.info.name == "" {
		return banyan.PID{}, opError("serve", "", errors.New("the table has no name by which others could ask for it"))
	}
	opts = append([]banyan.SpawnOption{banyan.Name(serverName(t.info.name))}, opts...)
	if _, ok := by.(*banyan.Self); ok {
		opts = append(opts, banyan.Linked())
	}
	ref, err := banyan.SpawnState(by, &server[K, V]{t}, opts...)
	if errors.Is(err, banyan.ErrNameTaken) {
		w, _ := caller(by) // it could spawn
		name := serverName(t.info.name)
		_, _ = banyan.Call(w.ctx, banyan.At[anyServer](name, ""), vacate{name}) // the next try tells what came of it
		ref, err = banyan.SpawnState(by, &server[K, V]{t}, opts...)
	}
	return ref.PID(), err
}

// anyServer is the server of a table of any types.
type anyServer interface{ check(*banyan.Self) error }

// vacate asks a server whose table is gone to end, and to free its name before it answers.
type vacate struct{ name banyan.Atom }

// Call leaves the server of a living table as it is.
func (m vacate) Call(s anyServer, self *banyan.Self) (struct{}, error) {
	if s.check(self) != nil {
		self.Node().Unregister(m.name)
	}
	return struct{}{}, nil
}

// server answers for one table.
type server[K comparable, V any] struct{ t Reader[K, V] }

func (s *server[K, V]) check(self *banyan.Self) error {
	err := s.t.Err()
	if err != nil {
		self.Stop(banyan.ErrNormal)
	}
	return err
}

type getRow[K comparable, V any] struct{ Key K }

// Call looks the key up.
func (m getRow[K, V]) Call(s *server[K, V], self *banyan.Self) (v V, err error) {
	if err := s.check(self); err != nil {
		return v, err
	}
	defer guard.Catch(&err, "Clone") // the table's owner may be linked to this process
	return s.t.Get(self, m.Key)
}

type getSize[K comparable, V any] struct{}

// Call gives the number of rows.
func (m getSize[K, V]) Call(s *server[K, V], self *banyan.Self) (int, error) {
	return s.t.Len(), s.check(self)
}

// getPage asks for the rows of one block, or as many of them as a message should have: of an ordered table the lowest
// within bounds, else those from a hash on.
//
// Hash has in its last bits which table the pages before came from, so that one that was made anew under the same
// name is not taken for it: its rows stand elsewhere. No place in a table needs these bits. A first request has
// askIdentity there; nodes from before there were identities send 0, and expect 0 from an ordered table.
type getPage[K comparable, V any] struct {
	Hash         uint64
	Lo, Hi       K
	Low, High    bool
	LoOut, HiOut bool
}

// rowsOnTheWire is a page, and where the next one begins.
type rowsOnTheWire[K comparable, V any] struct {
	Keys   []K
	Values []V
	More   bool
	Hash   uint64
	Lo     K
}

const (
	identityBits = 64 - hashDeepest
	identityMask = 1<<identityBits - 1
	askIdentity  = 1 // no table has it
)

func newIdentity() uint64 { return askIdentity + 1 + rand.Uint64N(identityMask-askIdentity) }

// Call reads a block.
func (m getPage[K, V]) Call(s *server[K, V], self *banyan.Self) (w rowsOnTheWire[K, V], err error) {
	if err := s.check(self); err != nil {
		return w, err
	}
	c := s.t.core
	if id := m.Hash & identityMask; id > askIdentity && id != c.identity {
		return w, fmt.Errorf("%w: it was recreated during the read", ErrNoTable)
	}
	defer guard.Catch(&err, "a comparison of keys")
	page := c.takePage()
	defer c.dropPage(page)
	rows := page.rows
	if d, ordered := c.dir.(orderedDirectory[K, V]); ordered {
		b := Bounds[K]{m.Lo, m.Hi, m.Low, m.High, m.LoOut, m.HiOut}
		b, w.More = d.up(c, b, page)
		w.Lo, rows = b.lo, page.rows
		if n := c.fitting(rows); n < len(rows) {
			w.More, w.Lo, rows = true, rows[n].k, rows[:n]
		}
		if m.Hash != 0 {
			w.Hash = c.identity
		}
	} else if m.Low || m.High {
		return w, ErrTableType
	} else {
		at := c.page(cursor[K]{hash: m.Hash &^ identityMask}, page)
		rows = page.rows
		if n := c.fitting(rows); n < len(rows) {
			rows, at = c.byHash(rows, n, at)
		}
		w.More, w.Hash = !at.end, at.hash|c.identity
	}
	pausepoint.Here("ets: page read, not sent")
	for _, x := range rows { // the reply is copied on its way out
		w.Keys, w.Values = append(w.Keys, x.k), append(w.Values, x.v)
	}
	return w, nil
}

// fitting is how many rows, at least one, make a message that is no burden for a link.
func (c *core[K, V]) fitting(rows []row[K, V]) int {
	keys, values := sizer[K](), sizer[V]()
	bytes := 0
	for i := range rows {
		if bytes > pageBytes {
			return i
		}
		bytes += keys(&rows[i].k) + values(&rows[i].v)
	}
	return len(rows)
}

// byHash gives about n rows of a block of a table without order, those with the lowest hashes, and where the others
// begin.
func (c *core[K, V]) byHash(rows []row[K, V], n int, end cursor[K]) ([]row[K, V], cursor[K]) {
	place := func(x row[K, V]) uint64 { _, hash := c.dir.find(x.k); return hash &^ identityMask }
	coldsort.Sort(rows, func(x, y row[K, V]) int { return cmp.Compare(place(x), place(y)) })
	for ; n < len(rows); n++ {
		if at := place(rows[n]); at != place(rows[n-1]) {
			return rows[:n], cursor[K]{hash: at}
		}
	}
	return rows, end
}

func (r Remote[K, V]) server() banyan.Named[*server[K, V]] {
	return banyan.At[*server[K, V]](serverName(r.name), r.node)
}

// Get asks for the value of a key. Errors: ErrNoRow, ErrNoTable, and those of banyan.Call: banyan.ErrNoProcess if nobody serves
// the table there.
func (r Remote[K, V]) Get(ctx context.Context, k K) (V, error) {
	return banyan.Call(ctx, r.server(), getRow[K, V]{k})
}

// Size is the number of rows.
func (r Remote[K, V]) Size(ctx context.Context) (int, error) {
	return banyan.Call(ctx, r.server(), getSize[K, V]{})
}

// Each calls f for every row until it returns false. ErrNoTable tells that the table ended meanwhile, also if there
// is a new one under its name. A deadline of ctx is for all of it; without one each page has the node's default.
func (r Remote[K, V]) Each(ctx context.Context, f func(k K, v V) bool) error {
	return r.EachIn(ctx, Bounds[K]{}, f)
}

// EachIn is Each for the rows within bounds; of a table without order it gives ErrTableType, unless bounds are zero.
func (r Remote[K, V]) EachIn(ctx context.Context, b Bounds[K], f func(k K, v V) bool) error {
	m := getPage[K, V]{askIdentity, b.lo, b.hi, b.low, b.high, b.loOut, b.hiOut}
	for {
		w, err := banyan.Call(ctx, r.server(), m)
		if err != nil {
			return err
		}
		if len(w.Keys) != len(w.Values) {
			return opError("read", r.name, fmt.Errorf("%w: a page of %d keys and %d values", ErrCorrupt, len(w.Keys), len(w.Values)))
		}
		for i, k := range w.Keys {
			if !f(k, w.Values[i]) {
				return nil
			}
		}
		if !w.More {
			return nil
		}
		if m.Hash = w.Hash; w.Hash&^identityMask == 0 { // ordered
			m.Lo, m.Low, m.LoOut = w.Lo, true, false
		}
	}
}
