// SPDX-License-Identifier: Apache-2.0

package jsonb

import (
	"encoding/json"
	"strings"
	"testing"
)

var examples = map[string]bool{
	`{"a":[1,-2.5e10,true,null],"b":"\ud83d\ude00 \u00e9 \\u0000 \""}`: true,

	`"\u0000"`: false, `"\ud83d"`: false, `"\ude00\ud83d"`: false, `"\ud83d\n"`: false, "\"caf\xe9\"": false,
	`1e999999`: false, `[0e-99999999999999999999]`: false, `{`: false, ``: false,
	strings.Repeat("[", 500) + strings.Repeat("]", 500): false,
}

func TestAccepts(t *testing.T) {
	for text, want := range examples {
		if Accepts([]byte(text)) != want {
			t.Errorf("%.40q: want %v", text, want)
		}
	}
}

func FuzzAccepts(f *testing.F) {
	for text := range examples {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if Accepts(text) && !json.Valid(text) {
			t.Errorf("accepted %q", text)
		}
	})
}
