// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

// A client may see why its request cannot be parsed. A parser returns the same errors for the response of another
// system, so the reader of the body records what it has delivered, and an error counts only if that explains it.

// bodyRecord describes the part of a request's body that has been read.
type bodyRecord struct {
	json jsonProgress
	size int64
	head []byte // the first maxBodyHead bytes
	// failure is what a decoder gets from a body that is empty or truncated: io.EOF or io.ErrUnexpectedEOF.
	failure error
}

const maxBodyHead = 8 << 10

// add records the result of a read.
func (b *bodyRecord) add(data []byte, err error) {
	b.json.scan(data)
	b.size += int64(len(data))
	b.head = append(b.head, data[:min(len(data), maxBodyHead-len(b.head))]...)
	switch {
	case err == io.EOF && b.json.first == 0:
		b.failure = io.EOF
	case err == io.ErrUnexpectedEOF, err == io.EOF && b.json.nests() && !b.json.complete():
		b.failure = io.ErrUnexpectedEOF
	}
}

// mayBeInvalidJSON reports whether the body can be the cause of a syntax error.
func (b *bodyRecord) mayBeInvalidJSON() bool {
	return b.size > maxBodyHead || b.failure != nil || b.size > 0 && !jsontext.Value(b.head).IsValid()
}

// jsonProgress follows the nesting of a request body that may be JSON.
type jsonProgress struct {
	first             byte // that is not white space
	depth             int
	inString, escaped bool
	hasValue          bool // it has been complete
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
		j.hasValue = j.hasValue || j.complete()
	}
}

func (j *jsonProgress) nests() bool { return j.first == '{' || j.first == '[' || j.first == '"' }

// complete reports whether the body so far ends with a whole object, array or string.
func (j *jsonProgress) complete() bool { return j.nests() && j.depth <= 0 && !j.inString }

// parseFailure returns the text for the client if err says that the request cannot be parsed, or "". The text is the
// parser's own, without what wraps it.
func (x *exchange) parseFailure(err error) string {
	if outcome.Has[*turn.Temporary](err) || outcome.Has[*banyan.OpError](err) || outcome.Has[*url.Error](err) ||
		outcome.Has[*net.OpError](err) { // it has come through a call
		return ""
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	body := &x.body
	// An error of another node or of a run may match the sentinel too, but does not wrap it.
	if body.failure != nil && errors.Is(err, body.failure) && slices.Contains(slices.Collect(failure.Causes(err)), body.failure) {
		if body.failure == io.EOF {
			return "the request body is empty"
		}
		return "the request body is truncated"
	}
	if e, ok := errors.AsType[*json.SyntaxError](err); ok && body.mayBeInvalidJSON() {
		return e.Error()
	}
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok && body.mayBeInvalidJSON() {
		return e.Error()
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && body.size > 0 && e.Offset <= body.size {
		return e.Error()
	}
	if e, ok := errors.AsType[*jsonv2.SemanticError](err); ok && e.ByteOffset < body.size && x.contains(string(e.JSONValue)) {
		public := *e
		public.Err = nil // it may come from a method of the program
		if e.Err == jsonv2.ErrUnknownName {
			public.Err = e.Err
		}
		return public.Error()
	}
	if e, ok := errors.AsType[*csv.ParseError](err); ok && body.size > 0 { // it has no text of the input
		return e.Error()
	}
	if e, ok := errors.AsType[*strconv.NumError](err); ok && x.contains(e.Num) {
		return e.Error()
	}
	if e, ok := errors.AsType[*time.ParseError](err); ok && x.contains(e.Value) {
		return e.Error()
	}
	if e, ok := errors.AsType[url.EscapeError](err); ok && x.contains(string(e)) {
		return e.Error()
	}
	for _, e := range []error{http.ErrNotMultipart, http.ErrMissingBoundary, http.ErrMissingFile} {
		if errors.Is(err, e) {
			return e.Error()
		}
	}
	return ""
}

// contains reports whether the client has sent a text in the URL, or in the beginning of the body. With mu held.
func (x *exchange) contains(text string) bool {
	for _, form := range []string{text, url.QueryEscape(text)} {
		if strings.Contains(x.url.Path, form) || strings.Contains(x.url.RawQuery, form) || bytes.Contains(x.body.head, []byte(form)) {
			return true
		}
	}
	query, _ := url.QueryUnescape(x.url.RawQuery) // it is "" if invalid
	return strings.Contains(query, text)
}

// exchangeOf returns nil if the request has not come through the service's server.
func exchangeOf(w http.ResponseWriter) *exchange {
	for {
		switch inner := w.(type) {
		case *exchange:
			return inner
		case wrappedWriter:
			return inner.x
		case interface{ Unwrap() http.ResponseWriter }:
			w = inner.Unwrap()
		default:
			return nil
		}
	}
}
