// SPDX-License-Identifier: Apache-2.0

package clip

import "testing"

func TestCharactersStayWhole(t *testing.T) {
	for _, c := range []struct{ in, prefix, text string }{
		{"abc", "abc", "abc"},
		{"abcd", "abc", "abc..."},
		{"ab€", "ab", "ab..."},
		{"a\xff", "a\xff", "a\uFFFD"},
	} {
		if prefix, text := Prefix(c.in, 3), Text(c.in, 3); prefix != c.prefix || text != c.text {
			t.Errorf("%q gives %q and %q, want %q and %q", c.in, prefix, text, c.prefix, c.text)
		}
	}
}
