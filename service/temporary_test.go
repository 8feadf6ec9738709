// SPDX-License-Identifier: Apache-2.0

package service

import (
	"crypto/x509"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/errclass"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/internal/outcome"
)

var (
	errSlowDown = Error("service_test_slow_down", http.StatusTooManyRequests, "slow down")
	errClosed   = Error("service_test_closed", http.StatusServiceUnavailable, "closed for stocktaking")
)

type sqlState string

func (s sqlState) Error() string    { return "SQLSTATE " + string(s) }
func (s sqlState) SQLState() string { return string(s) }

// onAnotherNode returns an error as the caller on another node gets it.
func onAnotherNode(err error) error {
	remote := friend.Of[dist.Transport]().TermReason(friend.Of[dist.Transport]().ReasonTerm(err))
	errclass.Set(remote, errclass.Of(err))
	return remote
}

func TestOneVerdictOnEveryNode(t *testing.T) {
	const unavailable, internal, own = "the service is unavailable", "internal error", ""
	const undeclared = outcome.Undeclared
	refused := &net.OpError{Op: "dial", Net: "tcp", Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 7), Port: 5432},
		Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	//lint:ignore SA1007 the error is what is tested
	_, badURL := url.Parse("://")
	_, badNumber := strconv.Atoi("seven")
	for _, c := range []struct {
		err              error
		status           int
		text             string
		temporary, pause bool
	}{
		{errors.New("permission denied"), 422, undeclared, false, false},
		{errors.New("draft cannot be saved: no title"), 422, undeclared, false, false},
		{errors.New("open orders: too many"), 422, undeclared, false, false},
		{badURL, 422, undeclared, false, false},
		{badNumber, 422, undeclared, false, false},
		{json.Unmarshal([]byte("{"), new(int)), 422, undeclared, false, false},
		{errNoSeat, 404, own, false, false},
		{fmt.Errorf("%w: %w", errNoSeat, sql.ErrNoRows), 404, "no such seat", false, false},
		{errSlowDown, 429, own, true, true},
		{fmt.Errorf("ann: %w", errClosed), 503, "closed for stocktaking", true, true},
		{place.Temporary(errNoSeat), 404, "no such seat", true, false},
		{fmt.Errorf("ship (%w)", place.Temporary(errors.New("no courier"))), 503, unavailable, true, true},
		{place.ErrIndexIncomplete, 503, "an index is being built", true, true},
		{fmt.Errorf("charge: %w", refused), 503, unavailable, true, false},
		{errors.New("charge: " + refused.Error()), 422, undeclared, false, false},
		{&url.Error{Op: "Post", URL: "https://pay.test/?token=1", Err: io.EOF}, 503, unavailable, true, false},
		{&net.DNSError{Name: "pay.test", Err: "no such host"}, 503, unavailable, true, false},
		{io.ErrUnexpectedEOF, 503, unavailable, true, false},
		{syscall.ECONNRESET, 503, unavailable, true, false},
		{os.ErrDeadlineExceeded, 503, unavailable, true, false},
		{driver.ErrBadConn, 503, unavailable, true, false},
		{fmt.Errorf("%w: key sk-1", errNoSeat), 404, "no such seat", false, false},
		{sqlState("40P01"), 503, unavailable, true, false},
		{sqlState("42P01"), 500, internal, true, false},
		{sql.ErrNoRows, 500, internal, true, false},
		{&url.Error{Op: "Get", URL: "https://pay.test", Err: x509.UnknownAuthorityError{}}, 500, internal, true, false},
		{&fs.PathError{Op: "open", Path: "rates.csv", Err: syscall.EACCES}, 500, internal, true, false},
		{&os.LinkError{Op: "rename", Old: "/a", New: "/b", Err: syscall.EXDEV}, 500, internal, true, false},
		{banyan.ErrReplyLost, 500, internal, false, false},
	} {
		if c.text == own {
			c.text = c.err.Error()
		}
		remote := onAnotherNode(c.err)
		for where, err := range map[string]error{"local": c.err, "remote": remote,
			"two hops": onAnotherNode(fmt.Errorf("%w", remote))} {
			w := httptest.NewRecorder()
			Answer(w, nil, err)
			var p Problem
			_ = json.Unmarshal(w.Body.Bytes(), &p) // the text is compared
			temporary, pause := placeHooks.Classify(err).Temporary, w.Header().Get("Retry-After") != ""
			if w.Code != c.status || p.Error != c.text || temporary != c.temporary || pause != c.pause {
				t.Errorf("%s %v: got %d %q, temporary %v, Retry-After %v", where, err, w.Code, p.Error, temporary, pause)
			}
		}
	}
}

func TestShortBodyIsTheClientsFault(t *testing.T) {
	h := withLimits(Handle(func(r *http.Request) (int, error) {
		var order struct{ Note string }
		if r.FormValue("note") != "" {
			return 0, io.ErrUnexpectedEOF // of another system
		}
		if err := json.NewDecoder(r.Body).Decode(&order); err != nil {
			return 0, err
		}
		return 0, io.ErrUnexpectedEOF // of another system
	}), httpserve.Limits{})
	for body, want := range map[string]int{"": 422, " ": 422, `{"Note":"}`: 422, `{"a":{}`: 422, `{"Note":"\"{"}`: 503, "note=a": 503} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("PUT", "/", strings.NewReader(body))
		if strings.Contains(body, "=") {
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		}
		h.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("body %q: status %d, want %d", body, w.Code, want)
		}
	}
}

func TestClientSeesOnlyWhyItsOwnRequestCannotBeParsed(t *testing.T) {
	h := Handle(func(r *http.Request) (int, error) {
		var order struct{ Count int }
		if err := json.NewDecoder(r.Body).Decode(&order); err != nil {
			return 0, fmt.Errorf("with key sk-1: %w", err)
		}
		if page := r.URL.Query().Get("page"); page != "" {
			return strconv.Atoi(page)
		}
		if order.Count == 1 {
			return strconv.Atoi("sk-1")
		}
		return 0, json.Unmarshal([]byte("<h1>502</h1>"), &order) // the response of another system
	})
	for _, c := range []struct{ url, body, want string }{
		{"/", ``, "the request body is empty"},
		{"/", `{"Count":`, "the request body is truncated"},
		{"/", `{"Count":x}`, "invalid character 'x'"},
		{"/", `{"Count":"a"}`, "cannot unmarshal string"},
		{"/?page=a%20b", `{}`, `parsing "a b"`},
		{"/", `{"Count":1}`, outcome.Undeclared},
		{"/", `{"Count":2}`, outcome.Undeclared},
	} {
		w := httptest.NewRecorder()
		h(w, httptest.NewRequest("POST", c.url, strings.NewReader(c.body)))
		var p Problem
		_ = json.Unmarshal(w.Body.Bytes(), &p) // the fields are compared
		if w.Code != 422 || !strings.Contains(p.Error, c.want) || strings.Contains(p.Error, "sk-1") ||
			p.Maybe != (c.want == outcome.Undeclared) {
			t.Errorf("%s %s: got %d %+v, want 422 %q", c.url, c.body, w.Code, p, c.want)
		}
	}
}

func FuzzJSONProgress(f *testing.F) {
	f.Add([]byte(`{"a":["\"]"]}`), 3)
	f.Fuzz(func(t *testing.T, data []byte, split int) {
		var j jsonProgress
		split = min(max(split, 0), len(data))
		j.scan(data[:split])
		j.scan(data[split:])
		if json.Valid(data) && j.nests() && !j.complete() {
			t.Errorf("%q is complete", data)
		}
	})
}
