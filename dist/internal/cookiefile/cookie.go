// SPDX-License-Identifier: Apache-2.0

package cookiefile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/banyan-go/banyan/internal/setting"
	"github.com/banyan-go/banyan/internal/textfile"
)

// maxCookie is the length of the longest cookie: it is an atom to Erlang.
const maxCookie = 255

// maxCookieFile is more than any text editor makes of a cookie.
const maxCookieFile = 4096

// Check refuses what an Erlang node could not have as its cookie.
func Check(c string) error {
	if n := utf8.RuneCountInString(c); n == 0 || n > maxCookie {
		return fmt.Errorf("a cookie has 1 to %d characters, not %d", maxCookie, n)
	}
	if strings.ContainsFunc(c, func(r rune) bool { return r < ' ' || r > 0xFF }) {
		return errors.New("a cookie has Latin-1 characters only, and no control characters")
	}
	return nil
}

// MinLength is the length below which a cookie can be guessed from a recorded handshake.
const MinLength = 16

// Weak is a warning, if who reaches this node could guess its cookie; else it is empty. On loopback only other users of this machine do.
func Weak(cookie string, listens net.Addr) string {
	least := MinLength
	if ip, err := netip.ParseAddrPort(listens.String()); err != nil || ip.Addr().Unmap().IsLoopback() {
		least = 6
	}
	if len(cookie) >= least {
		return ""
	}
	return "cookie is short enough to guess, and grants full access to this node: use 20 random letters"
}

// Read reads a file that only its owner may read, or if group is true its group, too.
func Read(path string, group bool) (string, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("dist: there is no cookie file %s: write 20 random letters into it, "+
			"the same for all nodes of the cluster, and chmod 400 it: %w", path, fs.ErrNotExist)
	}
	if err != nil {
		return "", fmt.Errorf("dist: reading the cookie: %w", err)
	}
	switch mode := info.Mode().Perm(); {
	case !setting.Private(mode, true):
		return "", fmt.Errorf("dist: the cookie file %s can be read or written by others (mode %04o): "+
			"chmod 400 it%s, and change the cookie", path, mode, setting.ModeOnKubernetes)
	case !setting.Private(mode, group):
		return "", fmt.Errorf("dist: the cookie file %s can be read by its group (mode %04o): "+
			"chmod 400 it, or set -cookie-group (BANYAN_COOKIE_GROUP, dist.Config.CookieGroup)", path, mode)
	}
	if !info.Mode().IsRegular() || info.Size() > maxCookieFile {
		return "", fmt.Errorf("dist: invalid cookie file %s: it has %d bytes and mode %v", path, info.Size(), info.Mode())
	}
	b, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("dist: reading the cookie: %w", err)
	}
	text, err := textfile.Decode(b)
	if err != nil {
		return "", fmt.Errorf("dist: the cookie file %s: %w", path, err)
	}
	if filepath.Base(path) != ".erlang.cookie" { // which Erlang nodes read too, with the blanks
		text = strings.TrimRight(text, " \t\r\n")
	}
	c, err := cookieOf(text)
	if err != nil {
		return "", fmt.Errorf("dist: the cookie file %s: %w", path, err)
	}
	return c, nil
}

// cookieOf is the cookie that a file's text has: its one line. What people do not see or do not mean, and Erlang takes for a
// part of the cookie, is refused: nodes would differ in it.
func cookieOf(text string) (string, error) {
	lines := slices.DeleteFunc(strings.FieldsFunc(text, func(r rune) bool { return r == '\r' || r == '\n' }),
		func(line string) bool { return strings.TrimSpace(line) == "" })
	if len(lines) != 1 {
		return "", fmt.Errorf("it has %d non-empty lines: want one, the cookie", len(lines))
	}
	c := lines[0]
	switch {
	case strings.TrimSpace(c) != c:
		return "", errors.New("the cookie has leading or trailing blanks, which Erlang treats as part of it: remove " +
			"them, or set Config.Cookie")
	case len(c) > 1 && c[0] == c[len(c)-1] && (c[0] == '"' || c[0] == '\''):
		return "", errors.New("the cookie is in quotes, which Erlang treats as part of it: remove them, or set Config.Cookie")
	}
	return c, Check(c)
}

// User is the cookie of all nodes of a user: from the first place that has one, as in OTP. The first of the nodes makes
// it, in the first place.
func User(group bool) (string, error) {
	places, err := cookiePlaces()
	if err != nil {
		return "", err
	}
	for _, path := range places {
		if c, err := Read(path, group); !errors.Is(err, fs.ErrNotExist) {
			return c, err
		}
	}
	return makeCookie(places[0])
}

// cookiePlaces are where Erlang looks for a user's cookie: at home, and in what filename:basedir(user_config, "erlang") gives.
func cookiePlaces() (places []string, err error) {
	home, err := os.UserHomeDir()
	if err == nil {
		places = append(places, filepath.Join(home, ".erlang.cookie"))
	}
	config, err2 := os.UserConfigDir()
	if err2 == nil {
		places = append(places, filepath.Join(config, "erlang", ".erlang.cookie"))
	}
	if len(places) == 0 {
		return nil, fmt.Errorf("dist: no cookie is set, and there is no home directory to read one from: %w", errors.Join(err, err2))
	}
	return places, nil
}

// makeCookie draws a cookie and writes it into a file that is not there yet.
func makeCookie(path string) (string, error) {
	// Linked into place whole: another node may be doing the same, and must not read half a cookie.
	f, err := os.CreateTemp(filepath.Dir(path), ".erlang.cookie-*")
	if err != nil {
		return "", fmt.Errorf("dist: creating a cookie: %w", err)
	}
	defer os.Remove(f.Name())
	_, err = f.WriteString(newCookie())
	err = errors.Join(err, f.Chmod(0o400), f.Close())
	if err == nil {
		if err = os.Link(f.Name(), path); errors.Is(err, fs.ErrExist) {
			err = nil // the other was faster; use what it wrote
		}
	}
	if err != nil {
		return "", fmt.Errorf("dist: creating a cookie: %w", err)
	}
	return Read(path, false)
}

// newCookie draws 20 capital letters, as OTP does.
func newCookie() string {
	b := make([]byte, 0, 20)
	var r [64]byte
	for len(b) < cap(b) {
		rand.Read(r[:])
		for _, c := range r {
			if c < 26*9 && len(b) < cap(b) { // 234 of 256, so that every letter is as likely
				b = append(b, 'A'+c%26)
			}
		}
	}
	return string(b)
}
