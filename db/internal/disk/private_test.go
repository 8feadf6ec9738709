// SPDX-License-Identifier: Apache-2.0

//go:build unix

package disk

import (
	"log"
	"os"
	"strings"
	"testing"
)

// TestPrivate: a folder that others could read is closed to them, with one warning.
func TestPrivate(t *testing.T) {
	var said strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&said)
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := Private(dir, dir, dir+"/new"); err != nil {
		t.Fatal(err)
	}
	if st, err := os.Stat(dir); err != nil || st.Mode().Perm() != 0o700 || strings.Count(said.String(), "WARN") != 1 {
		t.Errorf("%v, %v; the log has %q", st, err, &said)
	}
}
