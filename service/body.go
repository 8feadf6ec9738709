// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

// jsonProgress follows the nesting of a request body that may be JSON.
type jsonProgress struct {
	first             byte // that is not white space
	depth             int
	inString, escaped bool
}

func (j *jsonProgress) scan(data []byte) {
	for _, c := range data {
		if j.first == 0 && c > ' ' {
			j.first = c
		}
		switch {
		case j.first != 0 && !j.nests():
			return
		case j.escaped:
			j.escaped = false
		case c == '"':
			j.inString = !j.inString
		case j.inString:
			j.escaped = c == '\\'
		case c == '{' || c == '[':
			j.depth++
		case c == '}' || c == ']':
			j.depth--
		}
	}
}

func (j *jsonProgress) nests() bool { return j.first == '{' || j.first == '[' || j.first == '"' }

// complete reports whether the body so far ends with a whole object, array or string.
func (j *jsonProgress) complete() bool { return j.nests() && j.depth <= 0 && !j.inString }

// isShortBody reports whether err is that of decoding an empty or truncated request body. A decoder returns the same
// errors for it as a broken connection to another system does, but it is the client's fault.
func isShortBody(w http.ResponseWriter, err error) bool {
	empty, truncated := errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF)
	if !empty && !truncated || outcome.Has[*turn.Temporary](err) || outcome.Has[*banyan.OpError](err) || outcome.Has[*url.Error](err) ||
		outcome.Has[*net.OpError](err) {
		return false
	}
	x := exchangeOf(w)
	if x == nil {
		return empty
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	const multipart, gzip = '-', 0x8b // their first bytes, for which it is unknown whether the body is complete
	switch j := &x.json; {
	case !x.ended:
		return x.cut
	case j.nests():
		return !j.complete()
	default:
		return empty && j.first == 0 || j.first == multipart || j.first == gzip
	}
}

// exchangeOf returns nil if the request has not come through the service's server.
func exchangeOf(w http.ResponseWriter) *exchange {
	for {
		switch inner := w.(type) {
		case *exchange:
			return inner
		case interface{ Unwrap() http.ResponseWriter }:
			w = inner.Unwrap()
		default:
			return nil
		}
	}
}
