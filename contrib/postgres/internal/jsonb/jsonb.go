// SPDX-License-Identifier: Apache-2.0

package jsonb

import (
	"bytes"
	"encoding/json"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// The server's own limits are higher, but depend on its settings.
const (
	maxDepth    = 200
	maxNumber   = 1000 // characters
	maxExponent = 1000
)

// Accepts reports whether text is JSON without what jsonb refuses: invalid UTF-8, U+0000, half of a surrogate pair,
// numbers outside the range of numeric, and deep nesting.
func Accepts(text []byte) bool {
	if !json.Valid(text) || !utf8.Valid(text) {
		return false
	}
	for depth, i := 0, 0; i < len(text); i++ {
		ok := true
		switch c := text[i]; {
		case c == '"':
			i, ok = endOfString(text, i+1)
		case c == '[' || c == '{':
			depth++
			ok = depth <= maxDepth
		case c == ']' || c == '}':
			depth--
		case '0' <= c && c <= '9':
			rest := bytes.TrimLeft(text[i:], "0123456789.eE+-")
			end := len(text) - len(rest)
			ok, i = inRange(text[i:end]), end-1
		}
		if !ok {
			return false
		}
	}
	return true
}

// endOfString returns the index of the closing quote. text is valid JSON.
func endOfString(text []byte, i int) (end int, ok bool) {
	for ; text[i] != '"'; i++ {
		if text[i] != '\\' {
			continue
		}
		r := escaped(text[i:])
		switch {
		case r < 0:
			i++
		case r == 0, utf16.IsSurrogate(r) && utf16.DecodeRune(r, escaped(text[i+6:])) == utf8.RuneError:
			return i, false
		case utf16.IsSurrogate(r):
			i += 11
		}
	}
	return i, true
}

// escaped returns the code of a leading \uXXXX, or -1.
func escaped(text []byte) rune {
	if !bytes.HasPrefix(text, []byte(`\u`)) {
		return -1
	}
	n, _ := strconv.ParseUint(string(text[2:6]), 16, 16) // the text is valid
	return rune(n)
}

func inRange(number []byte) bool {
	if i := bytes.IndexAny(number, "eE"); i >= 0 {
		if exponent, err := strconv.Atoi(string(number[i+1:])); err != nil || exponent > maxExponent || exponent < -maxExponent {
			return false
		}
	}
	return len(number) <= maxNumber
}
