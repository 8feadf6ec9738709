// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"net/url"

	"github.com/banyan-go/banyan/internal/entityview"
)

// keysPage is one page of the stored keys of a kind.
type keysPage struct {
	Kind, Prefix, After string
	Keys                []string
	Next                string // the value of "after" for the next page; "" on the last one
	NotSaved            string // why the kind has no keys to list

	// Duplicates are read for the first page of all keys only.
	Duplicates      []entityview.Duplicate
	MoreDuplicates  bool // values or keys have been left out
	DuplicatesError string
	Redacted        bool // the values are empty: they are part of the state, and the role is below Operator
}

const (
	maxKeys          = 100
	maxDuplicates    = 20
	maxDuplicateKeys = 10 // of each value
)

func loadKeys(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	if o.entities == nil {
		return nil, errNoEntities
	}
	v := keysPage{Kind: q.Get("kind"), Prefix: q.Get("prefix"), After: q.Get("after"), Redacted: who.role < Operator}
	var err error
	v.Keys, err = o.entities.Keys(ctx, o.via(), v.Kind, v.Prefix, v.After, maxKeys+1)
	switch {
	case errors.Is(err, entityview.ErrNotSaved):
		v.NotSaved = err.Error()
	case err != nil:
		return nil, kindError(v.Kind, err)
	case len(v.Keys) > maxKeys:
		v.Keys, v.Next = v.Keys[:maxKeys], v.Keys[maxKeys-1]
	}
	if v.NotSaved == "" && v.Prefix == "" && v.After == "" {
		o.loadDuplicates(ctx, &v)
	}
	return v, nil
}

func (o *Observer) loadDuplicates(ctx context.Context, v *keysPage) {
	list, err := o.entities.Duplicates(ctx, o.via(), v.Kind)
	if err != nil {
		v.DuplicatesError = reason(err)
		return
	}
	v.MoreDuplicates = len(list) > maxDuplicates
	for _, d := range list[:min(len(list), maxDuplicates)] {
		if len(d.Keys) > maxDuplicateKeys {
			d.Keys, v.MoreDuplicates = d.Keys[:maxDuplicateKeys], true
		}
		if v.Redacted {
			d.Value = ""
		}
		v.Duplicates = append(v.Duplicates, d)
	}
}
