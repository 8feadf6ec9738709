// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

type tally struct{ N int }

type addToTally struct{ N int }

func init() { banyan.RegisterCall[addToTally]("%add_to_tally") }

func (m addToTally) Call(t *tally, _ *banyan.Self) (int, error) {
	t.N += m.N
	return t.N, nil
}

func TestEntityDeleteAndPrune(t *testing.T) {
	needs.Time(t)
	const name = "a@127.0.0.1"
	k := newTestCluster(t, name)
	ctx := k.nodes[name].Context(t.Context())
	d, err := db.Start(ctx, k.nodes[name], db.Options{Expect: []banyan.Atom{name}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	newTally := func(context.Context, *banyan.Self) (*tally, error) { return &tally{}, nil }
	tallies := place.Entities("tally", newTally, place.Transactional(), place.Shards(3))
	p, err := place.Start(ctx, k.c[name], d, tallies)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	add := func(key string, n int) int {
		t.Helper()
		total, err := banyan.Call(ctx, tallies.Of(key), addToTally{n})
		if err != nil {
			t.Fatal(err)
		}
		return total
	}
	add("deleted", 1)
	add("kept", 2)
	add("initial", 3)
	add("initial", -3)
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"delete", "tally/deleted"}, 0, "deleted tally/deleted"},
		{[]string{"delete", "tally", "absent\x1b[2J"}, 0, "deleted"},
		{[]string{"delete", "tally"}, exitUsage, "KIND/KEY"},
		{[]string{"delete", "other/kept"}, exitNotFound, "other"},
		{[]string{"delete", "tally/" + strings.Repeat("x", 201)}, exitFailed, "1 to 200 bytes"},
		{[]string{"prune", "other"}, exitNotFound, "other"},
		{[]string{"prune", "tally"}, 0, "pruned 1"},
		{[]string{"prune", "tally"}, 0, "pruned 0"},
	} {
		out, code, err := k.run(append(append([]string{"entity"}, c.args...), "--node", name)...)
		if err != nil {
			out += err.Error()
		}
		if code != c.code || !strings.Contains(out, c.want) || strings.Contains(out, "\x1b") {
			t.Errorf("entity %q: exit code %d, want %d and %q:\n%s", c.args, code, c.code, c.want, out)
		}
	}
	if deleted, kept := add("deleted", 0), add("kept", 0); deleted != 0 || kept != 2 {
		t.Errorf("deleted = %d, kept = %d; want 0 and 2", deleted, kept)
	}
}
