// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"bytes"
	"encoding/json"

	"github.com/banyan-go/banyan/internal/codec"
)

// readable is a state as JSON, for people and their queries; nil if it cannot be. Exported fields are an object;
// what a Snapshot gave is taken as it is, if it is JSON.
func readable(data []byte) []byte {
	out := data
	if !json.Valid(data) {
		out = codec.JSON(data)
	}
	if bytes.Contains(out, []byte(`\u0000`)) { // jsonb has no such character
		return nil
	}
	return out
}
