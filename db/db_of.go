// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
)

// Of returns the database of the node that ctx belongs to: the one that [Start] or package service has started there.
// A process passes itself as ctx. Each node of a test has its own, which a package variable cannot provide.
//
// Of does not block. It fails before Start has returned, with what Start is waiting for, and after [DB.Close].
// A database from [Open] belongs to no node.
func Of(ctx context.Context) (*DB, error) {
	node := banyan.NodeOf(ctx)
	if node == nil {
		return nil, errors.New("db: the context belongs to no node: pass a process, or the result of Node.Context")
	}
	m := nodelocal.Get[*member](node)
	if m == nil {
		return nil, fmt.Errorf("db: node %s has no open database: call db.Start before you start the processes that use it", node.Name())
	}
	if !m.life.started.Load() {
		return nil, fmt.Errorf("db: node %s: %w", node.Name(), m.explain(errStarting))
	}
	return m.db.DB, nil
}

// unregister makes Of forget the member. It must precede the release of rpcName, which lets another one register.
func (m *member) unregister() {
	if nodelocal.Get[*member](m.node) == m {
		nodelocal.Set[*member](m.node, nil)
	}
}

var errStarting = errors.New("the database is starting")

// TableOf returns the table that [NewTable] has most recently opened on d with this name and these types. It needs no
// options and no transaction, so a process can call it for each message:
//
//	d, err := db.Of(self)
//	...
//	orders, err := db.TableOf[int, Order](d, "orders")
func TableOf[K, V any](d *DB, name string) (*Table[K, V], error) {
	t, err := openedTable(d, name, reflect.TypeFor[*Table[K, V]]())
	if err != nil {
		return nil, err
	}
	return t.(*Table[K, V]), nil
}

// A typedTable is a *Table[K, V].
type typedTable = any

// openTables has the latest handle of each table and type, until the table is dropped on this node.
type openTables struct {
	mu     sync.RWMutex
	byName map[string]map[reflect.Type]typedTable
}

func rememberTable(db *DB, name string, t typedTable) {
	all := &databaseOf(db).tables
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byName == nil {
		all.byName = map[string]map[reflect.Type]typedTable{}
	}
	if all.byName[name] == nil {
		all.byName[name] = map[reflect.Type]typedTable{}
	}
	all.byName[name][reflect.TypeOf(t)] = t
}

func (all *openTables) forget(name string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.byName, name)
}

func openedTable(db *DB, name string, want reflect.Type) (typedTable, error) {
	all := &databaseOf(db).tables
	all.mu.RLock()
	defer all.mu.RUnlock()
	if t := all.byName[name][want]; t != nil {
		return t, nil
	}
	for have := range all.byName[name] {
		return nil, tableError(name, fmt.Errorf("%w: it was opened as %v, not as %v", ErrType, have, want))
	}
	return nil, tableError(name, errors.New("it is not open on this node: call db.NewTable when the node starts"))
}
