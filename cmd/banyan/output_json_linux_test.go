// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"os"
	"strings"
	"testing"
)

func TestJSONOnATerminalHasNoControlCharacters(t *testing.T) {
	for _, name := range []string{"json", "jsonl"} {
		terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0) // it echoes what is written
		if err != nil {
			t.Fatal(err)
		}
		defer terminal.Close()
		if err := (rows[string]{list: []string{"a\u009b\u202e!"}}).print(terminal, format{name: name}); err != nil {
			t.Fatal(err)
		}
		shown, err := bufio.NewReader(terminal).ReadString('!')
		if err != nil || !strings.HasSuffix(shown, `a\u009b\u202e!`) {
			t.Errorf("-o %s shows %q, %v", name, shown, err)
		}
	}
}
