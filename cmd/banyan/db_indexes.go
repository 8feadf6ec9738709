// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// indexesByTable describes the indexes of each table.
func indexesByTable(ctx context.Context, node banyan.Atom) (map[string][]string, error) {
	tables, err := ops.DBAt(node).Tables(ctx)
	if errors.Is(err, banyan.ErrNotUnderstood) { // its release has no indexes
		return nil, nil
	}
	all := map[string][]string{}
	for _, t := range tables {
		for _, x := range t.Indexes {
			text := x.Name
			if x.Unique {
				text += " (unique)"
			}
			if !x.Ready {
				text += " (building)"
			}
			all[t.Name] = append(all[t.Name], text)
		}
	}
	return all, err
}
