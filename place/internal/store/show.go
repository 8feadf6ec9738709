// SPDX-License-Identifier: Apache-2.0

package store

import (
	"encoding/json"
	"strings"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/external"
)

func init() { external.Shows.Store(shardsTable, showRow) }

const shardsTable = "banyan_place_shards"

// showRow renders states and the elements of their maps, for an engine whose tables people query.
func showRow(key, value []byte) (s external.Shown) {
	var k rowKey
	var stored []byte
	if !hooks.DecodeKey(key, &k) || k.Family != familyState && !strings.HasPrefix(k.Family, familyTable) ||
		etf.Unmarshal(value, &stored) != nil {
		return s
	}
	_, s.Kind, _ = strings.Cut(k.Space, "/")
	s.Key = k.Name
	if k.Family != familyState {
		if s.Element, s.JSON = codec.ItemJSON([]byte(k.Sub)), codec.ItemJSON(stored); s.Element == nil {
			return external.Shown{}
		}
		return s
	}
	var row recordRow
	if etf.Unmarshal(stored, &row) == nil {
		if s.JSON = codec.JSON(row.Data); s.JSON == nil && json.Valid(row.Data) { // of a Snapshot method
			s.JSON = row.Data
		}
	}
	return s
}
