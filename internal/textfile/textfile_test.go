// SPDX-License-Identifier: Apache-2.0

package textfile_test

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/banyan-go/banyan/internal/textfile"
)

func TestDecode(t *testing.T) {
	for file, want := range map[string]string{
		"":                            "",
		"\xff\xfe":                    "",
		"häfen\n":                     "häfen\n",
		"\xef\xbb\xbfhäfen":           "häfen",
		"\xff\xfea\x00\xe4\x00\n\x00": "aä\n",
		"\xfe\xff\x00a\x00\xe4\x00\n": "aä\n",
		"\xff\xfe\x3c\xd8\x33\xdf":    "🌳",
		"a\ufffd":                     "a\ufffd",
		"\ufeffa\ufffd":               "a\ufffd",
		"# h\xe4fen":                  "# h\xe4fen", // Latin-1 is left to the caller
	} {
		if got, err := textfile.Decode([]byte(file)); got != want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", file, got, err, want)
		}
		got, err := io.ReadAll(textfile.NewReader(iotest.OneByteReader(strings.NewReader(file))))
		if string(got) != want || err != nil {
			t.Errorf("%q in single bytes: got %q, %v; want %q", file, got, err, want)
		}
	}
}

func TestMalformedTextIsRefused(t *testing.T) {
	long := "\xff\xfe" + strings.Repeat("a\x00", 10_000)
	for name, c := range map[string]struct{ file, cause string }{
		"odd length":        {"\xff\xfea\x00b", "truncated"},
		"half a pair":       {"\xfe\xff\x00a\xd8\x3c", "truncated"},
		"lone surrogate":    {"\xff\xfe\x00\xdca\x00", "damaged"},
		"after many blocks": {long + "\x00\xd8a\x00", "damaged"},
		"no mark":           {"a\x00b\x00", "without a byte order mark"},
		"UTF-32":            {"\xff\xfe\x00\x00a\x00\x00\x00", "NUL"},
	} {
		text, err := textfile.Decode([]byte(c.file))
		if err == nil || !strings.Contains(err.Error(), c.cause) || strings.Contains(text, "\ufffd") {
			t.Errorf("%s: got %.20q, %v", name, text, err)
		}
	}
}
