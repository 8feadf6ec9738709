// SPDX-License-Identifier: Apache-2.0

package service

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

var errNoSeat = Error("service_test_no_seat", http.StatusNotFound, "no such seat")

func TestHandleGives503OnlyToSafeRepeats(t *testing.T) {
	for _, tc := range []struct {
		method, key string
		err         error
		want        int
	}{
		{"POST", "", nil, 200},
		{"POST", "k", banyan.ErrTimeout, 503},
		{"POST", "", banyan.ErrTimeout, 504},
		{"POST", "", banyan.ErrNotDelivered, 503},
		{"POST", "", place.ErrOutboxFull, 503},
		{"PUT", "", banyan.ErrTimeout, 503},
		{"GET", "", place.ErrIndexIncomplete, 503},
		{"GET", "", place.ErrInvalidEntityKey, 400},
		{"POST", "", fmt.Errorf("seat 7: %w", errNoSeat), 404},
		{"POST", "", &banyan.ProcessError{Reason: errNoSeat, Delivered: true}, 504}, // another message may have caused that exit
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(tc.method, "/", nil)
		r.Header.Set("Idempotency-Key", tc.key)
		Handle(func(*http.Request) (int, error) { return 0, tc.err })(w, r)
		if w.Code != tc.want {
			t.Errorf("%s with key %q and error %v: status %d, want %d", tc.method, tc.key, tc.err, w.Code, tc.want)
		}
	}
}
