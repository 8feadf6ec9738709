// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/banyan-go/banyan/internal/plaintext"
)

// printableJSON escapes the characters that JSON allows in strings, but that could affect a terminal.
func printableJSON(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for _, r := range string(text) {
		if r == '\n' || plaintext.IsHarmless(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}

// jsonOutput returns a writer for whole JSON values. Only a terminal gets printableJSON: a state may contain raw JSON
// whose exact bytes matter.
func jsonOutput(w io.Writer) io.Writer {
	if f, ok := w.(*os.File); ok && isTerminal(f) {
		return jsonTerminal{w}
	}
	return w
}

type jsonTerminal struct{ w io.Writer }

// Write expects whole characters.
func (t jsonTerminal) Write(text []byte) (int, error) {
	if _, err := t.w.Write(printableJSON(text)); err != nil {
		return 0, err
	}
	return len(text), nil
}
