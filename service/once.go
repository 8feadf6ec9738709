// SPDX-License-Identifier: Apache-2.0

package service

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"regexp"
	"strings"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

// Once makes a call idempotent, using the request's Idempotency-Key header as the key of [place.Once]. A client that
// repeats a request with the same key gets the first reply, and the handler of the message does not run again:
//
//	cart, err := banyan.Call(r.Context(), carts.Of(user), AddItem{item}, service.Once(r))
//	service.Answer(w, cart, err)
//
// The key has 1 to 255 printable ASCII characters. It is either a quoted string, as in RFC 8941, or bare, without
// quotes and commas. Both forms name the same key. If the header is missing or empty, the call has no key. If it is
// malformed, too long or repeated, the call fails with [place.ErrInvalidKey], for which [Answer] responds with 400.
//
// A call is a repeat if its request is the same, even if another build derives a different message from it, or if its
// message is the same. A request is its method, URL, body and headers, except those of proxies and tracing. Once reads
// up to 64 KiB of the unread body, which the handler can still read afterwards. If more is left, or r has not come
// through the service's server, only messages are compared.
//
// A key is scoped to the entity or singleton that is called, and covers one message to it. Authorize the request before
// the call: the same key and message get the stored reply, regardless of who sends them. See [OnceFor].
func Once(r *http.Request) banyan.CallOption { return once(r, func(key string) string { return key }) }

// OnceFor is like [Once], but scopes the key to a client, such as the authenticated user. Two clients that choose the
// same key do not affect each other. A key of OnceFor never matches a key of Once.
func OnceFor(r *http.Request, client string) banyan.CallOption {
	return once(r, func(key string) string {
		sum := sha256.Sum256([]byte(key + "\n" + client))
		return "client\t" + base64.RawURLEncoding.EncodeToString(sum[:24]) // the key in a header has no tab
	})
}

func once(r *http.Request, scope func(key string) string) banyan.CallOption {
	var key turn.Key
	switch id, ok := idempotencyKey(r.Header); {
	case !ok:
		key.ID = refusedKey
	case id != "":
		key.ID = scope(id)
		if x, ok := r.Context().Value(exchangeKey{}).(*exchange); ok && x.keyed != nil {
			x.keyed.finish()
			key.Request = x.keyed
		}
	}
	return friend.Of[banyan.Node]().Once(key)
}

// refusedKey stands for an invalid header. An option cannot return an error, but a call refuses a key of this length.
var refusedKey = strings.Repeat("?", outcome.MaxKey+1)

// The grammar of a string with parameters, from section 3 of RFC 8941. The header defines no parameters, so they are
// ignored.
const (
	sfChars = `(?:[ !#-\[\]-~]|\\["\\])*`
	sfValue = `"` + sfChars + `"|-?\d+(?:\.\d+)?|[A-Za-z*][\w!#$%&'*+.^|~:/\x60-]*|:[A-Za-z\d+/=]*:|\?[01]`
)

var (
	quotedKey = regexp.MustCompile(`^"(` + sfChars + `)"(?:; *[a-z*][a-z\d_.*-]*(?:=(?:` + sfValue + `))?)*$`)
	unescape  = strings.NewReplacer(`\"`, `"`, `\\`, `\`)
)

// idempotencyKey returns the key, or "" if there is none. It reports false if the header is invalid.
func idempotencyKey(h http.Header) (key string, ok bool) {
	values := h.Values("Idempotency-Key")
	if len(values) != 1 {
		return "", len(values) == 0
	}
	key = strings.Trim(values[0], " \t")
	// A bare key has no comma, because a proxy may join repeated headers with one.
	if strings.ContainsFunc(key, func(c rune) bool { return c < ' ' || c > '~' || c == '"' || c == ',' }) {
		m := quotedKey.FindStringSubmatch(key)
		if m == nil {
			return "", false
		}
		key = unescape.Replace(m[1])
	}
	return key, len(key) <= outcome.MaxKey
}
