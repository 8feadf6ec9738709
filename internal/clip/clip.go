// SPDX-License-Identifier: Apache-2.0

package clip

import (
	"strings"
	"unicode/utf8"
)

// Prefix returns at most limit bytes of s, and does not split a character.
func Prefix(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for limit > 0 && !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit]
}

// Text is like Prefix, but returns valid UTF-8, and appends "..." if it has cut anything.
func Text(s string, limit int) string {
	if len(s) > limit {
		s = Prefix(s, limit) + "..."
	}
	return strings.ToValidUTF8(s, "\uFFFD")
}
