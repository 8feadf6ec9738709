// SPDX-License-Identifier: Apache-2.0

package store

import (
	"encoding/binary"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/dbhook"
)

func init() {
	for _, table := range []string{legacyTable, hintsTable, shardsTable} {
		f := dbhook.Format{Token: func(key, value []byte) uint64 { return storedToken(table, key, value) }}
		if table == shardsTable {
			f.Show = showRow
		}
		dbhook.Formats.Store(table, f)
	}
}

// storedToken returns the token below which a row refuses writes, or 0.
func storedToken(table string, key, value []byte) (token uint64) {
	switch table {
	case legacyTable:
		if row := (legacyRow{}); etf.Unmarshal(value, &row) == nil {
			token = row.Token
		}
	case hintsTable:
		if row := (hintRow{}); etf.Unmarshal(value, &row) == nil {
			token = row.Token
		}
	case shardsTable:
		var k rowKey
		var fence []byte
		if hooks.DecodeKey(key, &k) && k.Family == familyFence && etf.Unmarshal(value, &fence) == nil {
			for ; len(fence) >= 8; fence = fence[8:] { // the claim of a split has two
				token = max(token, binary.BigEndian.Uint64(fence))
			}
		}
	}
	if token == sealedToken {
		return 0
	}
	return token
}
