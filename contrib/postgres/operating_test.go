// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/metrics"
)

func TestOutageShowsInMetricsAndNamesTheHost(t *testing.T) {
	t.Parallel()
	s := pgtest.New(t)
	standby, err := s.Standby()
	check(t, err)
	url := strings.Replace(s.URL, "127.0.0.1", fmt.Sprintf("127.0.0.1:%d,localhost", standby.Port), 1)
	c := conformance.Start(t, at(url), 1, "-log-level", "error")
	deposit(t, c, 0, 5, 5)
	node := c.Nodes[0]
	handler := metrics.Handler(node.Node, metrics.Options{})
	expectUp := func(up int) {
		conformance.Eventually(t, func() error {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
			has := func(line string) bool { return strings.Contains(w.Body.String(), "\nbanyan_db_"+line) }
			if !has(fmt.Sprint("server_up ", up)) || !has("commits_total") || has("commits_total 0") || has("groups") {
				return fmt.Errorf("metrics:\n%s", w.Body)
			}
			return nil
		})
	}
	expectUp(1)
	s.Crash()
	expectUp(0)
	conformance.Eventually(t, func() error {
		if err := node.Ready(t.Context()); !strings.Contains(fmt.Sprint(err), fmt.Sprintf("PostgreSQL at localhost:%d/", s.Port)) {
			return fmt.Errorf("readiness: %v", err)
		}
		return nil
	})
	check(t, s.Start())
	expectUp(1)
}
