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
}

const maxKeys = 100

func loadKeys(ctx context.Context, o *Observer, q url.Values, _ visitor) (any, error) { //lint:any page.load
	if o.entities == nil {
		return nil, errNoEntities
	}
	v := keysPage{Kind: q.Get("kind"), Prefix: q.Get("prefix"), After: q.Get("after")}
	var err error
	switch v.Keys, err = o.entities.Keys(ctx, o.via(), v.Kind, v.Prefix, v.After, maxKeys+1); {
	case errors.Is(err, entityview.ErrNotSaved):
		v.NotSaved = err.Error()
	case err != nil:
		return nil, kindError(v.Kind, err)
	case len(v.Keys) > maxKeys:
		v.Keys, v.Next = v.Keys[:maxKeys], v.Keys[maxKeys-1]
	}
	return v, nil
}
