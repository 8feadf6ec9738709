// SPDX-License-Identifier: Apache-2.0

package itemcodec_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	_ "github.com/banyan-go/banyan/dist" // it gives errors their terms
	"github.com/banyan-go/banyan/internal/itemcodec"
)

func TestStoredErrorField(t *testing.T) {
	type order struct{ Err error }
	errFunds := errors.New("no funds")
	data, err := itemcodec.Encode(order{fmt.Errorf("pay: %w", errFunds)})
	if err != nil {
		t.Fatal(err)
	}
	sample, err := os.ReadFile("testdata/error-field.hex")
	if got := hex.EncodeToString(data); err != nil || got != strings.TrimSpace(string(sample)) {
		t.Errorf("the stored form differs from the sample (%v). It is now %s", err, got)
	}
	read, err := itemcodec.Decode[order](data)
	if err != nil || !errors.Is(read.Err, errFunds) {
		t.Fatalf("got %+v, %v", read, err)
	}
	if again, err := itemcodec.Encode(read); err != nil || !bytes.Equal(again, data) {
		t.Errorf("it is written back as %x, %v", again, err)
	}
}
