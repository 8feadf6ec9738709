// SPDX-License-Identifier: Apache-2.0

package metrics_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/introspect"
	"github.com/banyan-go/banyan/metrics"
)

// failing is a database that answers only while fail gives no error.
type failing struct {
	store
	fail func(context.Context) error
}

func (f *failing) Database(ctx context.Context, node banyan.Atom) (introspect.Database, error) {
	if err := f.fail(ctx); err != nil {
		return introspect.Database{}, err
	}
	return f.store.Database(ctx, node)
}

func (f *failing) Entities(ctx context.Context, node banyan.Atom, hottest int) ([]introspect.EntityKind, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return f.store.Entities(ctx, node, hottest)
}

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
	s := &failing{fail: func(context.Context) error { return err }}
	h := metrics.Handler(banyantest.Node(t), metrics.Options{Storage: s})
	err = errors.New("the disk is full")
	expectLines(t, h, `banyan_db_groups{state="no answer"} 1`)
	err = nil
	expectLines(t, h, `banyan_db_groups{state="no answer"} 0`)
	err = errors.New("the disk is full")
	expectLines(t, h, `banyan_db_groups{state="no answer"} 2`)
	err = banyan.ErrNoProcess
	if strings.Contains(expectLines(t, h), "banyan_db_") {
		t.Error("a node without a database has its metrics")
	}
}

// A part that hangs does not use up the time of the others.
func TestOnePartHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &failing{fail: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }}
		expectLines(t, metrics.Handler(banyantest.Node(t), metrics.Options{Storage: s}), `banyan_entities_awake{kind="cart"} 5`)
	})
}
