// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

func get(t *testing.T, c *servicetest.Cluster, kind, key string) place.StoredEntity {
	t.Helper()
	e, err := ops.PlaceAt(name(1)).Get(c.On(0), kind, key)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestSetIsCompareAndSwapThroughTheHolder(t *testing.T) {
	needs.Time(t)
	b := declarePatrons(2)
	scheduleTo = b.Of
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		ctx, tool := c.On(0), place.At(name(1))
		b.visit(t, ctx, "ann", visit{Cents: 5, City: "Oslo", Book: "Emma"})
		if _, err := banyan.Call(ctx, b.Of("ann"), schedule{"bob"}); err != nil {
			t.Fatal(err)
		}
		w := b.watch(t, c.On(2), "ann")
		was := get(t, c, "patron", "ann")
		if len(was.Reminders) != 1 || was.Reminders[0].JSON != `{"Cents":5}` || len(was.Outbox) != 1 || was.Outbox[0].Name != "patron:bob" {
			t.Errorf("got %+v", was)
		}
		edited := []byte(strings.NewReplacer(`"Cents":5`, `"Cents":-3`, "Emma", "Dune").Replace(string(was.JSON)))
		for _, bad := range []struct {
			json, version string
			want          error
		}{
			{string(edited), "", place.ErrChanged},
			{string(edited), "0123", place.ErrChanged},
			{`{"Cent":1}`, was.Version, place.ErrInvalidState},
			{`{"Cents":"1"}`, was.Version, place.ErrInvalidState},
			{`{"City":"Atlantis"}`, was.Version, place.ErrInvalidState},
		} {
			if _, err := tool.Set(ctx, "patron", "ann", []byte(bad.json), bad.version); !errors.Is(err, bad.want) {
				t.Errorf("%s at %q: got %v, want %v", bad.json, bad.version, err, bad.want)
			}
		}
		for range 2 { // a repeat succeeds
			version, err := tool.Set(ctx, "patron", "ann", edited, was.Version)
			if now := get(t, c, "patron", "ann"); err != nil || now.Version != version || !bytes.Equal(now.JSON, edited) || len(now.Reminders) != 1 {
				t.Fatalf("got %+v, %v", now, err)
			}
		}
		if _, err := tool.Set(ctx, "patron", "copy", edited, ""); err != nil {
			t.Fatal(err)
		}
		c.Pass(time.Second)
		p := b.peek(t, ctx, "ann")
		if _, dune := p.Loans.Get("Dune"); !dune || p.Loans.Len() != 1 || b.peek(t, ctx, "copy").Loans.Len() != 1 {
			t.Errorf("got %+v", p)
		}
		w.expect(p)
		b.checkIndexes(t, ctx)
		if cents := b.visit(t, ctx, "ann", visit{Cents: 1}); cents != -2 {
			t.Errorf("the process has %d", cents)
		}
		if _, err := banyan.Call(ctx, b.Of("ann"), visit{Crash: true}); err == nil {
			t.Fatal("no crash")
		}
		c.Pass(time.Second)
		if i, err := ops.PlaceAt(name(1)).Entity(ctx, "patron", "ann"); err != nil || !strings.Contains(i.LastError, "out of ink") {
			t.Errorf("the last error is %q, %v", i.LastError, err)
		}
	}, b.Kind)
}

// earlyPatron is patron in a build that had only one of its fields.
type earlyPatron struct{ Cents int64 }

func TestSetKeepsFieldsOfOtherBuilds(t *testing.T) {
	needs.Time(t)
	b := declarePatrons(0)
	early := place.Entities("patron", func(context.Context, *banyan.Self) (*earlyPatron, error) { return &earlyPatron{}, nil },
		place.Transactional(), place.Shards(16))
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		update := func(to place.Placed) {
			if err := errors.Join(c.Update(0, to), c.Update(1, to)); err != nil {
				t.Fatal(err)
			}
		}
		update(b.Kind)
		b.visit(t, c.On(0), "ann", visit{Cents: 5, City: "Oslo", Book: "Emma"})
		update(early)
		var lines strings.Builder
		if err := early.Export(c.On(0), &lines); err != nil || !strings.HasPrefix(lines.String(), `{"warning":"it has fields`) {
			t.Errorf("exported %s, %v", &lines, err)
		}
		was := get(t, c, "patron", "ann")
		if _, err := place.At(name(0)).Set(c.On(0), "patron", "ann", []byte(`{"Cents":6}`), was.Version); err != nil || was.Problem == "" {
			t.Fatalf("%+v, %v", was, err)
		}
		update(b.Kind)
		if p := b.peek(t, c.On(0), "ann"); p.Cents != 6 || p.City != "Oslo" || p.Loans.Len() != 1 {
			t.Errorf("got %+v", p)
		}
	}, early)
}
