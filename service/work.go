// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
)

// A request with an Idempotency-Key is work: what it sends with its context takes effect once.

// ForUser returns r with its Idempotency-Key scoped to a user. Call it once you have authenticated the request, usually
// in a middleware, and send with the context of the result:
//
//	next.ServeHTTP(w, service.ForUser(r, user))
//
// Two users that choose the same key then do not affect each other, and a repeat may have other headers, such as a
// renewed token. Without ForUser, the second of two such requests is refused with [place.ErrKeyReused].
//
// ForUser returns r itself if it has no key, or has come neither through the service's server nor through [Handle].
func ForUser(r *http.Request, user string) *http.Request {
	x, _ := r.Context().Value(httpserve.ExchangeKey{}).(*exchange)
	if x == nil || !x.isWork(r) {
		return r
	}
	return r.WithContext(x.beginRun(r.Context(), user, true))
}

// serveWork calls a handler of the program. It returns the request that h has got.
func (x *exchange) serveWork(h http.Handler, r *http.Request) *http.Request {
	if _, valid := idempotencyKey(r.Header); !valid {
		Answer(x, nil, place.ErrInvalidKey)
		return r
	}
	if x.isWork(r) {
		r = r.WithContext(x.beginRun(r.Context(), "", false))
		defer x.endRuns()
		defer func() {
			if r.MultipartForm != nil { // the server sees only the original request
				_ = r.MultipartForm.RemoveAll()
			}
		}()
	}
	h.ServeHTTP(x, r)
	return r
}

// isWork is false for a WebSocket, whose next connection sends other messages.
func (x *exchange) isWork(r *http.Request) bool {
	upgrades := r.Method == http.MethodGet && len(r.Header["Upgrade"]) > 0
	return x.keyed != nil && !upgrades && banyan.NodeOf(r.Context()) != nil
}

func (x *exchange) beginRun(ctx context.Context, user string, named bool) context.Context {
	k := x.keyed
	k.isWork.Store(true)
	ctx, end := placeHooks.RequestContext(ctx, k.key, x.safe, func() placehook.RequestID {
		user, named := user, named
		if client := x.client.Load(); client != nil && !named {
			user, named = *client, true
		}
		id := placehook.RequestID{Digest: k.Identity(named), Option: scopedKey(k.key, user, named)}
		id.Option.Request = k
		if !k.content().isWhole {
			id.OnBody = k.onBody
		}
		if named {
			id.User = "user " + user // also a user without a name differs from none
		}
		return id
	})
	x.mu.Lock()
	defer x.mu.Unlock()
	x.runs = append(x.runs, end)
	return ctx
}

var errRepeatExpected = place.Temporary(errors.New("the response asks for a repeat"))

func (x *exchange) endRuns() {
	x.mu.Lock()
	runs, err := x.runs, x.failure
	x.mu.Unlock()
	if status := x.Status(); err == nil && (status == http.StatusTooManyRequests || status >= 500) {
		err = errRepeatExpected // the handler has written the response itself
	}
	for _, end := range runs {
		end(err)
	}
}

// isRepeatable reports whether the client may send the request again, although it may have taken effect.
func (x *exchange) isRepeatable() bool { return x.idempotent || x.keyed != nil && x.effects.Once() }
