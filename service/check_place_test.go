// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

func accountsOf[S any](opts ...place.Option) place.Placed {
	start := func(context.Context, *banyan.Self) (*S, error) { panic("the check ran a constructor") }
	if len(opts) == 0 {
		opts = []place.Option{place.Shards(4)}
	}
	return place.Entities("account", start, opts...)
}

// TestCheckStateFindsUnreadableKeys checks builds against a backup in which "ann" has 100 cents, and "bob" has 250 and
// a reminder. The first backup has Erlang terms and no schemas.
func TestCheckStateFindsUnreadableKeys(t *testing.T) {
	needs.Time(t)
	const withSchemas = "../place/testdata/format-4-cbor.backup"
	type same struct{ Cents, PaidAt int }
	type narrow struct{ Cents int8 }
	type renamed struct{ Balance, PaidAt int }
	for _, c := range []struct {
		backup string
		placed place.Placed
		code   int
		want   []string
	}{
		{sampleBackup, accountsOf[same](), 0, []string{`warning: account/bob: reminder "payment" would wait`, "checked 2 states: 0 problems"}},
		{sampleBackup, accountsOf[narrow](), 1, []string{"\naccount/bob: field Cents: ", "1 problem,"}},
		{sampleBackup, accountsOf[renamed](), 1, []string{"\naccount/ann: it has the field Cents and lacks Balance", "2 problems"}},
		{withSchemas, accountsOf[renamed](), 1, []string{"\naccount: state *service.renamed does not fit", "1 problem,"}},
		{withSchemas, accountsOf[same](place.Shards(8)), 1, []string{"\naccount: Shards is 8 here", "checked 2 states: 1 problem,"}},
		{withSchemas, accountsOf[same](place.Shards(4), place.Idle(0)), 1, []string{"option Idle has no effect", "1 problem,"}},
	} {
		out := new(strings.Builder)
		err := (&parts{placed: []place.Placed{c.placed}}).checkState(t.Context(), backupset.Source{Location: c.backup}, out)
		for _, want := range c.want {
			if !strings.Contains("\n"+out.String(), want) || status(err, io.Discard) != c.code {
				t.Errorf("got %v and\n%s\nwant exit code %d and %q", err, out, c.code, want)
			}
		}
	}
}
