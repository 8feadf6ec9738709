// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"encoding/json"

	"github.com/banyan-go/banyan/contrib/postgres/internal/jsonb"
	"github.com/banyan-go/banyan/internal/seam"
)

// readable is a state as JSON, for people and their queries; nil if it cannot be. Exported fields are an object;
// what a Snapshot gave is taken as it is, if it is JSON.
func readable(data []byte) []byte {
	out := data
	if !json.Valid(data) {
		out = seam.StateJSON(data)
	}
	if !jsonb.Accepts(out) {
		return nil
	}
	return out
}
