// SPDX-License-Identifier: Apache-2.0

package erltools

import (
	"context"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/etstext"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/rpc"
)

const (
	rowsPerMessage = 100
	maxRows        = 100_000 // that are shown of one table
)

// listTables is observer_backend:get_table_list/2.
func listTables(ctx context.Context, source atom, _ term) (term, error) {
	if source != "ets" {
		return list{}, nil
	}
	inspector, err := ops.ReadTables(ctx, "")
	if err != nil {
		return nil, err
	}
	defer inspector.Close(ctx)
	tables, err := inspector.Tables(ctx)
	rows := list{}
	for _, t := range tables {
		owner := t.Owner
		if owner.IsZero() { // the node owns it
			owner, _ = banyan.NodeOf(ctx).Whereis("banyan")
		}
		rows = append(rows, list{pair("name", t.Name), pair("id", atom("ignore")), pair("protection", atom(t.Access.String())),
			pair("owner", owner), pair("size", t.Rows), pair("reg_name", atom("ignore")),
			pair("type", atom(strings.ReplaceAll(t.Kind, " ", "_"))), pair("keypos", 1), pair("heir", atom("none")),
			pair("memory", t.Bytes), pair("compressed", false), pair("fixed", false)})
	}
	return rows, err
}

// tableInfo is ets:info(Table, keypos).
func tableInfo(_ context.Context, _ term, item atom) (term, error) {
	if item != "keypos" {
		return nil, rpc.BadArg(2, "only keypos is available")
	}
	return 1, nil
}

// startTableReader is observer_backend:get_table/3.
func startTableReader(ctx context.Context, to banyan.PID, table, _ atom) (banyan.PID, error) {
	return banyan.Go(banyan.NodeOf(ctx), func(self *banyan.Self) error {
		if err := sendRows(self, to, table); err != nil {
			self.Logger().Warn("cannot show a table to Erlang's observer", "table", string(table), "error", err)
		}
		_ = banyan.Send(banyan.NoConnect(self), to, tuple{self.PID(), atom("$end_of_table")}) // the viewer may have gone
		return nil
	})
}

func sendRows(self *banyan.Self, to banyan.PID, table atom) error {
	inspector, err := ops.ReadTables(self, "")
	if err != nil {
		return err
	}
	defer inspector.Close(self)
	batch, count := list{}, 0
	flush := func() bool {
		sent := banyan.Send(banyan.NoConnect(self), to, tuple{self.PID(), batch}) == nil
		batch = list{}
		return sent
	}
	defer flush()
	return inspector.Rows(self, table, etstext.Window{}, func(r etstext.Row) bool {
		batch, count = append(batch, list{tuple{r.Key, r.Value}}), count+1
		return count < maxRows && (len(batch) < rowsPerMessage || flush())
	})
}
