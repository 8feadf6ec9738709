// SPDX-License-Identifier: Apache-2.0

package dbstatus

import (
	"context"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
)

func init() {
	banyan.RegisterType[Status]("{}")
	banyan.RegisterType[Node]("{}")
	banyan.RegisterType[Group]("{}")
	banyan.RegisterType[Table]("{}")
}

// Status is db.Status.
type Status struct {
	Database  string
	Node      uint64
	Nodes     []Node
	Groups    []Group
	BadFrames uint64
}

// Node is db.NodeStatus.
type Node struct {
	Number uint64
	Name   banyan.Atom
	State  string
	Silent time.Duration
}

// Group is db.GroupStatus.
type Group struct {
	Group, Replica   uint64
	Leader, Term     uint64
	Voters, Learners []uint64
	Storage          string
	Missing          int
	Applied, Commit  uint64
	Quiet            bool
	Refused          string
}

// Table is db.TableInfo.
type Table struct {
	Name            string
	Key, Value      string
	Partition       string
	Storage         Storage
	Copies, Present int
	Lost            int
	LostAt          int64
}

// Storage is db.Storage.
type Storage byte

// String returns the same text as db.Storage.
func (s Storage) String() string {
	if names := []string{"disk", "ram", "disk+ram"}; int(s) < len(names) {
		return names[s]
	}
	return fmt.Sprintf("storage %d", byte(s))
}

// StatusOf is db.Inspector.Status.
func StatusOf(ctx context.Context, node banyan.Atom) (Status, error) {
	return ask[Status](ctx, node, "banyan_db_status")
}

// TablesOf is db.Inspector.Tables.
func TablesOf(ctx context.Context, node banyan.Atom) ([]Table, error) {
	return ask[[]Table](ctx, node, "banyan_db_tables")
}

func ask[R any](ctx context.Context, node, request banyan.Atom) (R, error) {
	return banyan.Call(ctx, banyan.At[banyan.Foreign]("banyan_db", node), banyan.Ask[R]{Term: request})
}
