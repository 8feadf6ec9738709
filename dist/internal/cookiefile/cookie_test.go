// SPDX-License-Identifier: Apache-2.0

package cookiefile

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// A user's cookie may stand in Erlang's second place. Then none is made in the first, where the next Erlang node would
// find another one.
func TestCookiePlaces(t *testing.T) {
	home := t.TempDir()
	config := filepath.Join(home, "settings")
	harness.SetHome(t, home)
	t.Setenv("XDG_CONFIG_HOME", config)
	places, err := cookiePlaces()
	if err != nil || len(places) != 2 || places[0] != filepath.Join(home, ".erlang.cookie") {
		t.Fatal(places, err)
	}
	if runtime.GOOS == "linux" && places[1] != filepath.Join(config, "erlang", ".erlang.cookie") {
		t.Error(places[1])
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(places[1]), 0o700), os.WriteFile(places[1], []byte("second"), 0o400)); err != nil {
		t.Fatal(err)
	}
	if c, err := User(false); err != nil || c != "second" {
		t.Error(c, err)
	}
	if _, err := os.Stat(places[0]); !errors.Is(err, os.ErrNotExist) {
		t.Error("one was made in the first place:", err)
	}
	harness.SetHome(t, "/") // as in many containers
	if places, err := cookiePlaces(); err != nil || filepath.Dir(places[0]) != filepath.Clean("/") {
		t.Error(places, err)
	}
	harness.SetHome(t, "")
	if _, err := User(false); err == nil {
		t.Error("a cookie of nobody")
	}
}

// Files as people save them are read, or refused with what is wrong.
func TestCookieText(t *testing.T) {
	long := strings.Repeat("\u00fc", 255)
	for text, want := range map[string]string{
		"secret": "secret", "secret\n": "secret", "secret\r\n": "secret", "\nsecret\n \n": "secret", "two words\n": "two words",
		"\xef\xbb\xbfsecret\n": "secret", "\xff\xfes\x00e\x00c\x00\r\x00\n\x00": "sec", "\xfe\xff\x00s\x00e\x00c": "sec", long: long,
		"": "error: 0 non-empty lines", " \n\n": "error: 0 non-empty lines", "a\nb\n": "error: 2 non-empty lines", " secret": "error: blanks",
		"\"secret\"\n": "error: quotes", "'secret'": "error: quotes", "a\tb": "error: control", long + "x": "error: not 256", "\u20ac": "error: Latin-1",
		"\xff\xfes\x00e\x00c": "error: UTF-16 is truncated", "s\x00e\x00": "error: UTF-16 without",
	} {
		path := filepath.Join(t.TempDir(), ".erlang.cookie")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Read(path, false)
		if part, bad := strings.CutPrefix(want, "error: "); bad != (err != nil) || bad && !strings.Contains(err.Error(), part) || !bad && got != want {
			t.Errorf("%q: %q, %v; want %s", text, got, err, want)
		}
	}
}

func TestTrailingBlanks(t *testing.T) {
	for name, want := range map[string]string{"cookie": "secret", ".erlang.cookie": ""} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte("secret \t\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Read(path, false); got != want {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
