// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
)

type unlistedTables struct{ *opsfake.Database }

func (unlistedTables) ListTables(self *banyan.Self) ([]ops.DatabaseTable, error) {
	return opsfake.Hang[[]ops.DatabaseTable](self)
}

func TestDatabaseWhoseTablesCannotBeListedIsNotHealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		opsfake.Serve(t, n, ops.DatabaseFeature, &unlistedTables{opsfake.DatabaseOf(opsfake.Group(0, 3))})
		h := New(n, Options{})
		says(t, h, "/database", 200, ">1 node could not be asked</h1>")
		says(t, h, "/database", 200, "The tables cannot be listed now: request timed out.")
	})
}

func TestTextOfAnyScriptIsShownAsStored(t *testing.T) {
	for text, want := range map[string]string{
		"می\u200cخواهم": "می\u200cخواهم", "👩\u200d💻": "👩\u200d💻", "co\u00adop": "co\u00adop",
		"a\u202eb\x1b": "a\ufffdb\ufffd", "a\u200bb": "a\ufffdb",
	} {
		if got := clean(text); got != want {
			t.Errorf("%q is shown as %q", text, got)
		}
	}
}
