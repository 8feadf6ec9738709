// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"io"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/effects"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The response to a request that then fails says whether the request may have taken effect.
func TestOnlyOperatorRequestsThatWriteAreEffects(t *testing.T) {
	type locker struct{ Holder string }
	lockers := place.Entities("locker", func(context.Context, *banyan.Self) (*locker, error) { return &locker{}, nil })
	entities, database := place.At("n1@sim"), db.At("n1@sim")
	requests := []struct {
		name   string
		writes bool
		send   func(context.Context) error
	}{
		{"Set", true, func(ctx context.Context) error {
			_, err := entities.Set(ctx, "locker", "7", []byte(`{"Holder":"ann"}`), place.AnyVersion)
			return err
		}},
		{"State", false, func(ctx context.Context) error {
			_, err := entities.State(ctx, "locker", "7")
			return err
		}},
		{"Keys", false, func(ctx context.Context) (err error) {
			for _, err = range entities.Keys(ctx, "locker", "", "") {
			}
			return err
		}},
		{"Export", false, func(ctx context.Context) error { return entities.Export(ctx, "locker", io.Discard) }},
		{"Delete", true, func(ctx context.Context) error { return entities.Delete(ctx, "locker", "7") }},
		{"Tables", false, func(ctx context.Context) error {
			_, err := database.Tables(ctx)
			return err
		}},
		{"Backup", false, func(ctx context.Context) error { return database.Backup(ctx, io.Discard) }},
		{"Upgrade", true, database.Upgrade},
	}
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		for _, request := range requests {
			var record effects.Record
			if err := request.send(effects.With(c.On(0), &record)); err != nil {
				t.Fatalf("%s: %v", request.name, err)
			}
			if record.Maybe() != request.writes {
				t.Errorf("%s counts as an effect: %v, want %v", request.name, record.Maybe(), request.writes)
			}
		}
	}, lockers)
}
