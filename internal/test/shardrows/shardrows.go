// SPDX-License-Identifier: Apache-2.0

package shardrows

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
)

// Table is the name of the table of shards.
const Table = "banyan_place_shards"

// Row is the key of a row.
type Row struct {
	// Space is such as "entities/wallet", or "" for a row that belongs to no shard.
	Space string
	Slot  int
	// Family is without what follows a slash, such as the id of a map.
	Family    string
	At        int64
	Name, Sub string
}

// IsTrail reports whether the row has a trail, or is the hint for one.
func (r Row) IsTrail() bool {
	return (r.Family == "receipt" || r.Family == "ttl") && strings.HasPrefix(r.Sub, "t")
}

// Read returns all rows, as a node reads them.
func Read(ctx context.Context, node banyan.Atom) (rows []Row, _ error) {
	var invalid error
	err := db.At(node).Rows(ctx, Table, "", "", func(text db.RowText) bool {
		var r Row
		r, invalid = parseKey(text.Key)
		if !strings.HasPrefix(r.Space, "entities/") && !strings.HasPrefix(r.Space, "process/") { // it is shared
			r.Space, r.Family = r.Family, r.Space
		}
		r.Family, _, _ = strings.Cut(r.Family, "/")
		rows = append(rows, r)
		return invalid == nil
	})
	return rows, errors.Join(err, invalid)
}

// parseKey reads a JSON array of the fields.
func parseKey(key string) (r Row, _ error) {
	var fields [6]json.RawMessage
	err := json.Unmarshal([]byte(key), &fields)
	err = errors.Join(err, json.Unmarshal(fields[1], &r.Slot), json.Unmarshal(fields[3], &r.At))
	r.Space = textOf(fields[0])
	r.Family = textOf(fields[2])
	r.Name = textOf(fields[4])
	r.Sub = textOf(fields[5])
	return r, err
}

// textOf returns a string, or the JSON of one that is not text.
func textOf(field json.RawMessage) (text string) {
	if json.Unmarshal(field, &text) != nil {
		return string(field)
	}
	return text
}
