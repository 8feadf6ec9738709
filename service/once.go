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
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

// Once is the option [place.Once] with the request's Idempotency-Key header as the key. It is for an HTTP server of
// your own. In the routes of [HTTP], the key applies to all that a request sends without any option.
//
//	cart, err := banyan.Call(ctx, carts.Of(user), AddItem{item}, service.Once(r))
//	service.Answer(w, cart, err)
//
// The key has 1 to 255 printable ASCII characters. It is either a quoted string, as in RFC 8941, or bare, without
// quotes and commas. Both forms name the same key. If the header is missing or empty, the call has no key. If it is
// malformed, too long or repeated, the call fails with [place.ErrInvalidKey], for which [Answer] responds with 400.
//
// The key is scoped to the entity or singleton that is called, and covers one message to it. Another request with the
// same key fails with [place.ErrKeyReused]. A request is its method, URL, body and headers, except those of proxies and
// tracing. Once reads up to 64 KiB of the unread body, which the handler can still read afterwards. If r has come
// neither through the service's server nor through [Handle], the message stands for the body.
func Once(r *http.Request) banyan.CallOption { return once(r, "", false) }

// OnceFor is like [Once], but scopes the key to a client, as [ForUser] does. A key of OnceFor never matches a key of
// Once, so a request that is repeated across the deploy that adds OnceFor takes effect twice. Dropping Once, or
// replacing OnceFor with ForUser, keeps the keys.
func OnceFor(r *http.Request, client string) banyan.CallOption {
	if x, ok := r.Context().Value(httpserve.ExchangeKey{}).(*exchange); ok {
		x.client.CompareAndSwap(nil, &client)
	}
	return once(r, client, true)
}

func once(r *http.Request, user string, named bool) banyan.CallOption {
	var key turn.Key
	switch id, ok := idempotencyKey(r.Header); {
	case !ok:
		key.ID = refusedKey
	case id != "":
		key = scopedKey(id, user, named)
		key.Request = requestOf(r)
	}
	return friend.Of[banyan.Node]().Once(key)
}

func scopedKey(id, user string, named bool) turn.Key {
	if !named {
		return turn.Key{ID: id}
	}
	sum := sha256.Sum256([]byte(id + "\n" + user))
	return turn.Key{ID: "client\t" + base64.RawURLEncoding.EncodeToString(sum[:24]), OfUser: true} // a header has no tab
}

// requestOf returns what identifies a request with a valid key.
func requestOf(r *http.Request) *keyedRequest {
	if x, ok := r.Context().Value(httpserve.ExchangeKey{}).(*exchange); ok && x.keyed != nil {
		x.keyed.finish()
		return x.keyed
	}
	// The handler may have read the body already.
	k := describeHead(r)
	k.content = func() bodyContent { return bodyContent{} }
	return k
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
