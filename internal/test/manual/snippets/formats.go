// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"context"

	"github.com/banyan-go/banyan/db"
)

type orderOfMay struct{ Euros int }

type Order struct{ Cents int }

func Convert(ctx context.Context, d *db.DB) error {
	err := db.Convert(ctx, d, "orders", func(r db.Row[string, orderOfMay]) db.Row[string, Order] {
		return db.Row[string, Order]{Key: r.Key, Value: Order{Cents: r.Value.Euros * 100}}
	})
	return err
}
