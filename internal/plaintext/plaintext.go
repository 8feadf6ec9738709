// SPDX-License-Identifier: Apache-2.0

package plaintext

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Of gives s with U+FFFD in place of control characters, of marks that change the direction of writing, and of
// bytes that are no UTF-8. Ends of lines and tabs stay.
func Of(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, harmful) {
		return s
	}
	return strings.Map(func(r rune) rune {
		if harmful(r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

func harmful(r rune) bool {
	return r != '\n' && r != '\t' && !IsHarmless(r)
}

// IsHarmless reports whether a character can be shown within a line without affecting other text.
func IsHarmless(r rune) bool {
	switch r {
	case '\u200c', '\u200d', '\u00ad': // Persian, Sinhala and emoji need the joiners
		return true
	}
	return !unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}
