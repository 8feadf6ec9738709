// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/sysmon"
)

func openNode(t *testing.T, args ...string) *service.Embedded {
	args = slices.Concat(conformance.NodeArgs(t), []string{"-log-level", "error", "-drain", "0"}, args)
	node, err := service.Open(t.Context(), "shop", args, newTills(), Backend())
	check(t, err)
	t.Cleanup(func() { _ = node.Close() }) // its database may be gone
	return node
}

func awaitAlarm(t *testing.T, node *banyan.Node, kind sysmon.Kind, advice string) {
	t.Helper()
	conformance.Eventually(t, func() error {
		alarms := sysmon.Of(node).Alarms()
		if !slices.ContainsFunc(alarms, func(a sysmon.Alarm) bool { return a.Kind == kind && strings.Contains(a.Advice, advice) }) {
			return fmt.Errorf("the alarms are %+v", alarms)
		}
		return nil
	})
}

func TestStartingNodeAvoidsTheFormerPrimary(t *testing.T) {
	t.Parallel()
	former := pgtest.New(t)
	query(t, former.Postgres, "CREATE ROLE shop LOGIN; GRANT CREATE ON SCHEMA public TO shop")
	standby, err := former.Standby()
	check(t, err)
	check(t, standby.Promote())
	url := strings.Replace(sqlserver.URL("postgres", former.Port, standby.Port), "test@", "shop@", 1) // without privileges
	e, err := engine.Open(url, "shop")
	check(t, err)
	defer e.Close()
	_, err = e.Prepare(t.Context())
	check(t, err)
	if n := query(t, former.Postgres, "SELECT count(*) FROM pg_tables WHERE tablename LIKE 'banyan%'"); n != "0" {
		t.Errorf("the former primary has got %s tables", n)
	}

	standby.Crash()
	conformance.Eventually(t, func() error {
		if _, err := e.Leases(t.Context()); !errors.Is(err, external.ErrSuperseded) {
			return fmt.Errorf("with only the former primary: got %v", err)
		}
		return nil
	})
}

func TestRunningNodesLeaveTheFormerPrimary(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	former := pgtest.New(t)
	standby, err := former.Standby()
	check(t, err)
	cookie := filepath.Join(t.TempDir(), "cookie")
	check(t, os.WriteFile(cookie, []byte("the-cookie-of-this-test"), 0o600))
	informed := openNode(t, "-node", "a@127.0.0.1", "-cookie-file", cookie,
		"-postgres", sqlserver.URL("postgres", former.Port, standby.Port))
	unaware := openNode(t, "-node", "b@127.0.0.1", "-cookie-file", cookie, "-postgres", sqlserver.URL("postgres", former.Port))
	conformance.Eventually(t, func() error {
		if out, err := standby.Query("SELECT count(*) FROM banyan_shop_leases"); out != "2" {
			return errors.Join(errors.New("the standby is behind"), err)
		}
		return nil
	})
	check(t, standby.Promote())

	awaitAlarm(t, unaware.Node, "database is unavailable", "Stop the former primary")
	conformance.Eventually(t, func() error {
		if n := query(t, former.Postgres, "SELECT count(*) FROM banyan_shop_leases WHERE expires > now()"); n != "0" {
			return errors.New("a node still uses the former primary")
		}
		return informed.Ready(t.Context())
	})
}

func TestLostCommitsRaiseAnAlarm(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	primary := pgtest.New(t)
	standby, err := primary.Standby()
	check(t, err)
	url := sqlserver.URL("postgres", primary.Port, standby.Port)
	check(t, openNode(t, "-postgres", url).Close()) // creates the tables
	conformance.Eventually(t, func() error {
		_, err := standby.Query("SELECT 1 / count(*) FROM banyan_shop_rows")
		return err
	})
	standby.Stop()
	node := openNode(t, "-postgres", url) // the standby misses even its lease
	primary.Crash()
	check(t, errors.Join(standby.Start(), standby.Promote()))
	awaitAlarm(t, node.Node, "commits were lost", "Reconcile")
}

func TestAlarmNamesTheMissingStandby(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	server := pgtest.New(t)
	node := openNode(t, "-postgres", server.URL)
	query(t, server.Postgres, "ALTER SYSTEM SET synchronous_standby_names = 'absent'")
	query(t, server.Postgres, "SELECT pg_reload_conf()")
	awaitAlarm(t, node.Node, "database is unavailable", "Start its synchronous standby")
}
