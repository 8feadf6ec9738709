// SPDX-License-Identifier: Apache-2.0

package place

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"
)

func TestGenerationSample(t *testing.T) {
	text, err := os.ReadFile("testdata/index_generation.hex")
	if err != nil {
		t.Fatal(err)
	}
	data, err := hex.DecodeString(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	x := &index{id: "debt:int"}
	if got := x.generationID(recordedGeneration(data)); got != "debt:int#300" {
		t.Errorf("got the id %q", got)
	}
}
