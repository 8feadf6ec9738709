// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

func TestIdempotencyKey(t *testing.T) {
	longest := strings.Repeat("k", outcome.MaxKey)
	for value, want := range map[string]string{
		`8e03-40d5`: "8e03-40d5", `"8e03-40d5"`: "8e03-40d5", " \"k\"\t": "k", `a b/c+d==`: "a b/c+d==", `"a, b"`: "a, b",
		`a\b`: `a\b`, `"a\\b"`: `a\b`, `"\\\""`: `\"`, `"k";a;b=1.5; c="x;y";d=?1;e=:aGk=:;f=t/1`: "k",
		longest: longest, `"` + longest + `"`: longest,
		// Invalid:
		`"`: "", `"k`: "", `k"`: "", `"k"x`: "", `"k\"`: "", `"\n"`: "", `"k";`: "", `"k";a=`: "",
		`a, b`: "", `"a", "b"`: "", `"a";p=1, "b"`: "", "é": "", `"é"`: "", "a\tb": "", "a\x7f": "", "\xff": "", "\"k\"\n": "",
		longest + "k": "", `"` + longest + `k"`: "",
	} {
		if key, ok := idempotencyKey(http.Header{"Idempotency-Key": {value}}); ok != (want != "") || ok && key != want {
			t.Errorf("%q: got %q, %v; want %q", value, key, ok, want)
		}
	}
}

type till struct {
	Cents int
	Note  []byte
}

type deposit struct{ Cents, NoteSize int }

// conflicted is the size of a note for which a deposit fails with a temporary error.
const conflicted = -1

func (m deposit) Call(t *till, _ *banyan.Self) (int, error) {
	if m.NoteSize == conflicted {
		return 0, db.ErrConflict
	}
	t.Cents, t.Note = t.Cents+m.Cents, make([]byte, m.NoteSize)
	return t.Cents, nil
}

func init() { banyan.RegisterCall[deposit]("%test_deposit") }

func TestOnce(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	tills := place.Entities("till", func(context.Context, *banyan.Self) (*till, error) { return &till{}, nil },
		place.Transactional(), place.Shards(2))
	done := errors.New("done")
	err := Run(t.Context(), "once", alone(t), tills, Start(func(ctx context.Context, _ *Service) error {
		one := deposit{Cents: 1}
		for i, c := range []struct {
			header  []string
			message deposit
			status  int
			body    string
		}{
			{nil, deposit{}, 200, "0"},
			{[]string{``}, one, 200, "1"},
			{[]string{``}, one, 200, "2"},
			{[]string{`"k"`}, one, 200, "3"},
			{[]string{`k`}, one, 200, "3"},
			{[]string{`k`}, deposit{Cents: 2}, 422, "another message"},
			{[]string{`"k`}, one, 400, "Idempotency-Key"},
			{[]string{`k`, `k`}, one, 400, "Idempotency-Key"},
			{[]string{strings.Repeat("k", outcome.MaxKey+1)}, one, 400, "Idempotency-Key"},
			{[]string{`large`}, deposit{1, 5 << 20}, 422, "too large"},
			{[]string{`busy`}, deposit{1, conflicted}, 503, `"maybe":false`},
			{nil, deposit{1, conflicted}, 503, "the database is busy"},
			{[]string{strings.Repeat("k", outcome.MaxKey)}, one, 200, "4"},
		} {
			r, w := httptest.NewRequest("POST", "/", nil), httptest.NewRecorder()
			r.Header["Idempotency-Key"] = c.header
			cents, err := banyan.Call(ctx, tills.Of("ann"), c.message, Once(r))
			Answer(w, cents, err)
			if w.Code != c.status || !strings.Contains(w.Body.String(), c.body) {
				t.Errorf("request %d: got %d %s, want %d %s", i, w.Code, w.Body, c.status, c.body)
			}
		}
		return done
	}))
	if !errors.Is(err, done) {
		t.Error(err)
	}
}

func TestAnswerForKeysAndLimits(t *testing.T) {
	check := func(err error, status int, maybe bool, retryAfter string) {
		t.Helper()
		w := httptest.NewRecorder()
		Answer(w, nil, err)
		if w.Code != status || !strings.Contains(w.Body.String(), fmt.Sprintf(`"maybe":%v`, maybe)) || w.Header().Get("Retry-After") != retryAfter {
			t.Errorf("%v: got %d %v %s, want %d, maybe %v, Retry-After %q", err, w.Code, w.Header(), w.Body, status, maybe, retryAfter)
		}
	}
	for _, c := range []struct {
		err        error
		status     int
		retryAfter string
	}{
		{place.ErrInvalidKey, 400, ""}, {place.ErrKeyReused, 422, ""}, {place.ErrStateTooLarge, 422, ""}, {place.ErrOutboxFull, 503, "1"},
	} {
		check(c.err, c.status, false, c.retryAfter)
		check(nodeHooks.Nested(c.err), c.status, false, c.retryAfter)
		check(fmt.Errorf("%w: %w", c.err, banyan.ErrNotDelivered), c.status, false, c.retryAfter)
		// An exit reason may be the fault of another message.
		check(&banyan.ProcessError{Reason: c.err}, 503, false, c.retryAfter)
		check(&banyan.ProcessError{Reason: c.err, Delivered: true}, 503, true, c.retryAfter)
	}
	check(fmt.Errorf("%w: %w", errors.ErrUnsupported, banyan.ErrNotDelivered), 500, false, "")
	// The released statuses of errors that a handler passes on.
	for _, err := range []error{banyan.ErrTimeout, banyan.ErrNoConnection, context.Canceled, db.ErrNoQuorum, db.ErrUnknown, place.ErrStale} {
		check(nodeHooks.Nested(err), 503, true, "")
	}
	for _, err := range []error{banyan.ErrNoProcess, banyan.ErrMailboxFull, db.ErrConflict, place.ErrNowhere} {
		check(nodeHooks.Nested(err), 503, err != db.ErrConflict, "")
	}
}
