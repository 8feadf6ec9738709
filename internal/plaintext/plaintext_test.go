// SPDX-License-Identifier: Apache-2.0

package plaintext

import "testing"

func TestOf(t *testing.T) {
	for in, want := range map[string]string{
		"": "", "می\u200cخواهم 👩\u200d💻": "می\u200cخواهم 👩\u200d💻",
		"tea\tand\nθ 茶 🍵": "tea\tand\nθ 茶 🍵", "a\u00a0b": "a\u00a0b",
		"\x1b[31mred\x1b[0m\x1b]0;title\x07": "\uFFFD[31mred\uFFFD[0m\uFFFD]0;title\uFFFD",
		"\u009b31m":                          "\uFFFD31m", "over\rwritten": "over\uFFFDwritten", "\x9b31m": "\uFFFD31m", "a\u202Eb": "a\uFFFDb",
	} {
		if got := Of(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}
