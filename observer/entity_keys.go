// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"errors"
	"net/url"
	"strings"

	"github.com/banyan-go/banyan/internal/ops"
)

// keysPage is one page of the stored keys of a kind.
type keysPage struct {
	Kind, Prefix, After string
	Keys                []string
	Next                string // the value of "after" for the next page; "" on the last one
	NotSaved            string // why the kind has no keys to list

	// Duplicates are read for the first page of all keys only.
	Duplicates      []ops.Duplicate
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
	v := keysPage{Kind: q.Get("kind"), Prefix: q.Get("prefix"), After: q.Get("after"), Redacted: who.role < Operator}
	at, err := o.place().Declaring(ctx, v.Kind)
	if err == nil {
		v.Keys, err = at.Keys(ctx, ops.KeysQuery{Kind: v.Kind, Prefix: v.Prefix, After: v.After, Limit: maxKeys + 1})
	}
	if pasted := unpasted(v.Prefix, v.Kind); err == nil && len(v.Keys) == 0 && v.After == "" && pasted != v.Prefix {
		v.Prefix = pasted
		v.Keys, err = at.Keys(ctx, ops.KeysQuery{Kind: v.Kind, Prefix: v.Prefix, Limit: maxKeys + 1})
	}
	switch {
	case errors.Is(err, ops.ErrNotReadable):
		v.NotSaved = err.Error()
	case err != nil:
		return nil, kindError(v.Kind, err)
	case len(v.Keys) > maxKeys:
		v.Keys, v.Next = v.Keys[:maxKeys], v.Keys[maxKeys-1]
	}
	if v.NotSaved == "" && v.Prefix == "" && v.After == "" {
		v.loadDuplicates(ctx, at)
	}
	return v, nil
}

func (v *keysPage) loadDuplicates(ctx context.Context, at ops.Place) {
	list, err := at.Duplicates(ctx, v.Kind)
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

// unpasted removes from a search what comes with pasting: white space, and the kind as lists show it. Since a key may
// contain both, it is for a search that has found nothing.
func unpasted(search, kind string) string {
	search = strings.TrimSpace(search)
	for _, separator := range []string{"/", ":"} {
		if key, ok := strings.CutPrefix(strings.TrimPrefix(search, "place/"), kind+separator); ok {
			return key
		}
	}
	return search
}
