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

func isShown(family string) bool {
	return family == familyState || family == familyLog || family == familyCut || strings.HasPrefix(family, familyTable)
}

// showRow renders states, the elements of their maps and the entries of logs, for an engine whose tables people query.
func showRow(key, value []byte) (s external.Shown) {
	var k rowKey
	var stored []byte
	if !hooks.DecodeKey(key, &k) || !isShown(k.Family) || etf.Unmarshal(value, &stored) != nil {
		return s
	}
	_, s.Kind, _ = strings.Cut(k.Space, "/")
	s.Key = k.Name
	switch {
	case k.Family == familyCut:
		s.Cursor = k.Sub
		return s
	case k.Family == familyLog:
		e := decodeLogEntry(k.Name, k.Sub, stored)
		s.Log, s.Cursor, s.UnixMicro, s.JSON = e.Log, string(e.Seq), e.At, codec.JSON(e.Data)
		return s
	case k.Family != familyState:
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
