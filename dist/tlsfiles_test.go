// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"crypto/x509"
	"log/slog"
	"os"
	"strings"
	"testing"
)

// Certificates and keys are read as editors save them, and no authority of a bundle is lost.
func TestTLSFilesAsPeopleSaveThem(t *testing.T) {
	for name, save := range map[string]func(string) string{
		"mark":   func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", " \r\n") },
		"CR":     func(s string) string { return strings.ReplaceAll(s, "\n", "\r") },
		"UTF-16": func(s string) string { return "\xfe\xff\x00" + strings.Join(strings.Split(s, ""), "\x00") },
	} {
		c := newAuthority(t).good(t, "a", "h")
		for _, parts := range [][]string{{c.CertFile}, {c.KeyFile}, {c.CAFile, newAuthority(t).file}} {
			joined := ""
			for _, file := range parts {
				b, err := os.ReadFile(file)
				if err != nil {
					t.Fatal(err)
				}
				joined = save(string(b)) + joined
			}
			if err := os.WriteFile(parts[0], []byte(joined), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		k, err := newKeyring(*c, "", slog.New(slog.DiscardHandler))
		if err == nil {
			_, err = chainOf(k.inUse.dial)[0].Verify(x509.VerifyOptions{Roots: k.inUse.dial.RootCAs})
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
