// SPDX-License-Identifier: Apache-2.0

package discover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"unicode"
)

// Static is a fixed list of addresses, host:port or host for the default port.
func Static(addrs ...string) List { return addrs }

// List is what Static makes.
type List []string

// Discover finds them, once. What can be no address is an error; the others are found.
func (l List) Discover(_ context.Context, found func([]string)) error {
	found(l)
	return check("the list", l)
}

// Env is the name of an environment variable with addresses, separated by commas, semicolons or spaces. It is read
// once; unset, it finds nothing.
type Env string

// Discover finds them, once. What can be no address is an error; the others are found.
func (e Env) Discover(_ context.Context, found func([]string)) error {
	addrs := split(os.Getenv(string(e)))
	found(addrs)
	return check(string(e), addrs)
}

// check names what can be no address, of those that somebody has written somewhere.
func check(where string, addrs []string) error {
	var errs []error
	for _, a := range addrs {
		if a != "" && !possible(a) { // a variable that is not set, as a rule
			errs = append(errs, fmt.Errorf("discover: %s: invalid address %q: want host:port, or host", where, a))
		}
	}
	return errors.Join(errs...)
}

// possible reports whether a text can be an address.
func possible(addr string) bool {
	if strings.ContainsFunc(addr, func(r rune) bool { return r < ' ' || r > '~' || strings.ContainsRune(`,;"'={}$`, r) }) {
		return false // no resolver takes that: a list in one text, a variable that was not expanded, another encoding
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil { // one without a port, perhaps
		_, notIP := netip.ParseAddr(addr)
		return notIP == nil || addr != "" && !strings.ContainsAny(addr, ":/[] ")
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n > 0 && host != "" && !strings.ContainsAny(host, "/ ")
}

// split gives the words of a text, which end at commas, semicolons, quotes and blanks; what follows a # in a line is
// left out.
func split(text string) (words []string) {
	for line := range strings.Lines(strings.ReplaceAll(text, "\r", "\n")) {
		line, _, _ = strings.Cut(line, "#")
		words = append(words, strings.FieldsFunc(line, func(r rune) bool {
			return unicode.IsSpace(r) || r == '\ufeff' || strings.ContainsRune(`,;"'`, r)
		})...)
	}
	return words
}
