// SPDX-License-Identifier: Apache-2.0

package health_test

import (
	"errors"
	"net/http/httptest"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
)

// A node that never had a database is ready. One whose database has failed or was closed is not, and says so in a line.
func TestReadyOverTheLifeOfADatabase(t *testing.T) {
	n := banyantest.Node(t)
	h := health.Handler(n, health.Options{})
	expect := func(want string) {
		t.Helper()
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/health/ready", nil))
		if w.Body.String() != want {
			t.Errorf("got %q, want %q", w.Body, want)
		}
	}
	expect("ready\n")
	status, failure := opsfake.Status(opsfake.Group(1, 2)), error(nil)
	report := func(*banyan.Self) (ops.DatabaseStatus, error) { return status, failure }
	stop := opsfake.Serve(t, n, ops.DatabaseFeature, &opsfake.Database{Report: report})
	nodelocal.Set[ops.DatabaseMembers](n, func() []banyan.Atom { return nil })
	expect("ready\n")
	status = opsfake.Status(opsfake.Group(1, 2), opsfake.Group(2, 1))
	expect("not ready\n1 of 2 groups of the database are unavailable: no quorum: reads and writes are unavailable\n")
	failure = errors.New("log:\nno room")
	expect("not ready\nlocal database does not respond: log: no room\n")
	stop()
	expect("not ready\nlocal database is closed\n")
}
