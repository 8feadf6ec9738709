// SPDX-License-Identifier: Apache-2.0

package health_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/introspect"
)

// failing is a database that answers with an error, or with nothing wrong.
type failing struct {
	introspect.Storage
	err error
}

func (f *failing) Database(context.Context, banyan.Atom) (introspect.Database, error) {
	return introspect.Database{}, f.err
}

// A node that never had a database is ready. One whose database has failed or was closed is not, and says so in a line.
func TestReadyOverTheLifeOfADatabase(t *testing.T) {
	db := &failing{}
	h := health.Handler(banyantest.Node(t), health.Options{Storage: db})
	for _, c := range []struct {
		err  error
		want string
	}{
		{banyan.ErrNoProcess, "ready\n"},
		{nil, "ready\n"},
		{errors.New("log:\nno room"), "not ready\nlocal database does not respond: log: no room\n"},
		{banyan.ErrNoProcess, "not ready\nlocal database is closed\n"},
	} {
		db.err = c.err
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/health/ready", nil))
		if w.Body.String() != c.want {
			t.Errorf("after %v: %q, want %q", c.err, w.Body, c.want)
		}
	}
}
