// SPDX-License-Identifier: Apache-2.0

package metrics_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
	"github.com/banyan-go/banyan/metrics"
)

func expectLines(t *testing.T, h http.Handler, lines ...string) string {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for _, line := range lines {
		if !strings.Contains(w.Body.String(), "\n"+line+"\n") {
			t.Errorf("status %d, and there is no %s", w.Code, line)
		}
	}
	return w.Body.String()
}

// A database that has failed is told apart from none.
func TestDatabaseGivesNoAnswer(t *testing.T) {
	var err error
	n := banyantest.Node(t)
	report := func(*banyan.Self) (ops.DatabaseStatus, error) { return opsfake.Status(twoGroups()...), err }
	stop := opsfake.Serve(t, n, ops.DatabaseFeature, &opsfake.Database{Report: report})
	h := metrics.Handler(n, metrics.Options{})
	err = errors.New("the disk is full")
	expectLines(t, h, `banyan_db_groups{state="no answer"} 1`)
	err = nil
	expectLines(t, h, `banyan_db_groups{state="no answer"} 0`)
	err = errors.New("the disk is full")
	expectLines(t, h, `banyan_db_groups{state="no answer"} 2`)
	stop()
	if strings.Contains(expectLines(t, h), "banyan_db_") {
		t.Error("a node without a database has its metrics")
	}
}

// A part that hangs does not use up the time of the others.
func TestOnePartHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		opsfake.Serve(t, n, ops.DatabaseFeature, &opsfake.Database{Report: opsfake.Hang[ops.DatabaseStatus]})
		opsfake.Serve(t, n, ops.PlaceFeature, carts())
		expectLines(t, metrics.Handler(n, metrics.Options{}), `banyan_entities_awake{kind="cart"} 5`)
	})
}
