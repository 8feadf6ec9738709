// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/itemcodec"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

var (
	errBadCoupon = service.Error("test_bad_coupon", http.StatusGone, "bad coupon")
	errRateLimit = service.Error("test_rate_limit", http.StatusTooManyRequests, "too many")
)

// response is what a client sees of an error.
type response struct {
	status     int
	code       string
	retryAfter string
}

func responseTo(err error) response {
	w := httptest.NewRecorder()
	service.Answer(w, nil, err)
	var p service.Problem
	_ = json.Unmarshal(w.Body.Bytes(), &p) // the code is compared
	return response{w.Code, p.Code, w.Header().Get("Retry-After")}
}

// TestClassTravelsAsData compares the class of an error on its node, on another, from a receipt and after Encode.
func TestClassTravelsAsData(t *testing.T) {
	refused := &net.OpError{Op: "dial", Net: "tcp", Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 7)}, Err: syscall.ECONNREFUSED}
	quoted := func(text string) error { return errors.New("unknown coupon: " + text) }
	refusal, unavailable := response{status: 422}, response{status: 503}
	cases := []struct {
		err   error
		class place.ErrorClass
		response
	}{
		{quoted("EOF"), place.ErrorClass{}, refusal},
		{quoted("connection refused"), place.ErrorClass{}, refusal},
		{quoted("no such file or directory"), place.ErrorClass{}, refusal},
		{quoted(place.ErrOutboxFull.Error()), place.ErrorClass{}, refusal},
		{quoted(banyan.ErrDied.Error()), place.ErrorClass{}, refusal},
		{quoted("context deadline exceeded"), place.ErrorClass{}, refusal},
		{quoted("the database refused the commit"), place.ErrorClass{}, refusal},
		{quoted("x [banyan:temporary]"), place.ErrorClass{}, refusal},
		{errors.New("[banyan:retry -1] x"), place.ErrorClass{}, refusal},
		{fmt.Errorf("%w: %v", errBadCoupon, refused), place.ErrorClass{}, response{410, "test_bad_coupon", ""}},
		{fmt.Errorf("read: %w", syscall.ECONNRESET), place.ErrorClass{Temporary: true}, unavailable},
		{fmt.Errorf("charge: %w", refused), place.ErrorClass{Temporary: true}, unavailable},
		{fmt.Errorf("charge: %v", refused), place.ErrorClass{}, refusal},
		{quoted("redis: the definitive guide"), place.ErrorClass{}, refusal},
		{quoted("process died in the call: panic"), place.ErrorClass{}, refusal},
		{place.Permanent(quoted("EOF")), place.ErrorClass{Permanent: true}, refusal},
		{place.NotNow(quoted("x"), time.Minute), place.ErrorClass{Temporary: true, RetryAfter: time.Minute}, response{503, "", "60"}},
		{place.NotNow(errRateLimit, 1500*time.Millisecond), place.ErrorClass{Temporary: true, RetryAfter: 1500 * time.Millisecond},
			response{429, "test_rate_limit", "2"}},
		{fmt.Errorf("a: %w", place.ErrOutboxFull), place.ErrorClass{Temporary: true, RetryAfter: time.Second},
			response{503, "place.outbox_full", "1"}},
	}
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		c.Move(funds, "a", 0)
		c.Move(savedFunds, "a", 0)
		for i, want := range cases {
			fail := handle[fund]{newPostedTurn(func(f *fund, _ *banyan.Self) error { f.Cents++; return want.err }).ID}
			call := func(node int, kind *place.Kind[*fund]) error {
				_, err := banyan.Call(c.On(node), kind.Of("a"), fail, place.Once(fmt.Sprint(i)))
				return err
			}
			data, err := itemcodec.Encode(want.err)
			must(t, err)
			decoded, err := place.Decode[error](data)
			must(t, err)
			errs := []error{want.err, decoded, call(1, funds), call(0, funds), call(1, funds), call(1, savedFunds), call(0, savedFunds)}
			for way, err := range errs {
				class := place.Classify(err)
				class.Maybe = false // it depends on the call
				if got := responseTo(err); class != want.class || got != want.response {
					t.Errorf("%v, way %d: got %+v and %+v, want %+v and %+v", err, way, class, got, want.class, want.response)
				}
			}
		}
	}, funds, savedFunds)
}

func TestQuotedBackPressureIsAFailure(t *testing.T) {
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		c.Move(funds, "a", 0)
		c.Move(savedFunds, "b", 1)
		fail := newPostedTurn(func(*fund, *banyan.Self) error { return errors.New("unknown coupon: the outbox is full") })
		inTurn(t, c, funds.Of("a"), func(self *banyan.Self) error { return place.Post(self, savedFunds.Of("b"), fail) })
		c.Pass(10 * time.Second)
		if letters := deadLetters(t, c); len(letters) != 1 || letters[0].Attempts != 3 {
			t.Errorf("got the dead letters %+v, want one after 3 attempts", letters)
		}
	}, funds, savedFunds)
}

type cyclicError struct{}

func (cyclicError) Error() string     { return "cyclic" }
func (e cyclicError) Unwrap() []error { return []error{e, e} }

func TestInvalidErrorIsRetried(t *testing.T) {
	var attempts events
	withStoredWork(t, func(ctx context.Context, kind string) error {
		attempts.add(kind)
		return []error{(*url.Error)(nil), cyclicError{}, nil}[place.Attempt(ctx)-1]
	}, func(c *servicetest.Cluster, w *storedWork) {
		w.start(t, c)
		c.Pass(10 * time.Second)
		w.expect(t, c, 0, false)
		if got := attempts.all(); len(got) != 3*len(kindsOfWork) {
			t.Errorf("got the attempts %v, want three of each", got)
		}
	})
}

func TestJoinedErrorsOfOtherNodes(t *testing.T) {
	travel := func(err error) error {
		data, _ := itemcodec.Encode(err) // Decode then fails too
		decoded, failed := place.Decode[error](data)
		must(t, failed)
		return decoded
	}
	plain := errors.New("plain")
	errs := []error{plain, place.Temporary(plain), place.Permanent(plain), place.NotNow(plain, time.Hour),
		fmt.Errorf("call: %w", context.DeadlineExceeded), place.Temporary(errBadCoupon)}
	for i, a := range errs {
		for j, b := range errs {
			if got, want := place.Classify(errors.Join(travel(a), travel(b))), place.Classify(errors.Join(a, b)); got != want {
				t.Errorf("errors %d and %d: got %+v, want %+v", i, j, got, want)
			}
		}
	}
}
