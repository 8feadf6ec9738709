// SPDX-License-Identifier: Apache-2.0

package plaintext

import "strings"

// Mentions reports whether the text of an error has that of cause as one of its clauses. An error without a wire code
// crosses nodes as text, so this is all that is left of errors.Is.
func Mentions(text, cause string) bool {
	for from := 0; ; from++ {
		i := strings.Index(text[from:], cause)
		if i < 0 || cause == "" {
			return false
		}
		from += i
		before, after := text[:from], text[from+len(cause):]
		begins := before == "" || strings.HasSuffix(before, ": ") || strings.HasSuffix(before, "\n")
		if begins && (after == "" || strings.ContainsRune(":,\n", rune(after[0]))) {
			return true
		}
	}
}
