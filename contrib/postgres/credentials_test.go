// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres/internal/engine"
	"github.com/banyan-go/banyan/contrib/postgres/internal/pgtest"
	"github.com/banyan-go/banyan/internal/external"
	"github.com/banyan-go/banyan/internal/test/conformance"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/sqlserver"
	"github.com/banyan-go/banyan/service"
)

// serverWithRole has the role shop, whose password is "first".
func serverWithRole(t *testing.T) *pgtest.Server {
	s := pgtest.New(t, "password_encryption=scram-sha-256")
	check(t, s.RequirePasswords())
	query(t, s.Postgres, "CREATE ROLE shop LOGIN PASSWORD 'first'; GRANT CREATE ON SCHEMA public TO shop")
	return s
}

func urlOfRole(port int) string {
	return strings.Replace(sqlserver.URL("postgres", port), "test@", "shop@", 1)
}

func TestPasswordRotationFailsNoCall(t *testing.T) {
	needs.Time(t)
	for name, pooled := range map[string]bool{"direct": false, "pgbouncer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := serverWithRole(t)
			port, tellPooler := server.Port, func(string) error { return nil }
			if pooled {
				needs.Program(t, "postgresql", sqlserver.Bouncer())
				var err error
				port, tellPooler, err = server.BouncerWithPassword("shop", "first")
				check(t, err)
			}
			passwords := filepath.Join(t.TempDir(), "passwords")
			check(t, os.WriteFile(passwords, []byte("*:*:*:shop:first\n"), 0o600))

			// The hook sees each new connection, and the lifetime makes them frequent.
			var withOld, withNew atomic.Int32
			count := func(_ context.Context, c *pgx.ConnConfig) error {
				if c.Password == "first" {
					withOld.Add(1)
				} else {
					withNew.Add(1)
				}
				return nil
			}
			tills := newTills()
			url := urlOfRole(port) + "&pool_max_conn_lifetime=500ms&passfile=" + passwords
			args := append(conformance.NodeArgs(t), "-postgres", url, "-postgres-lease", "1m", "-log-level", "error")
			node, err := service.Open(t.Context(), "shop", args, tills, BackendWith(count))
			check(t, err)
			defer node.Close()

			ctx, stop := context.WithCancel(t.Context())
			var load sync.WaitGroup
			defer load.Wait()
			defer stop()
			var calls atomic.Int32
			for i := range 4 {
				load.Go(func() {
					for want := 1; ctx.Err() == nil; want++ {
						got, err := banyan.Call(node.Context(t.Context()), tills.Of(fmt.Sprint(i)), runSQL{}, banyan.Timeout(time.Minute))
						if got != want || err != nil {
							t.Errorf("got %d, %v, want %d", got, err, want)
							return
						}
						calls.Add(1)
					}
				})
			}
			awaitMore := func(what string, n *atomic.Int32, more int32) {
				want := n.Load() + more
				conformance.Eventually(t, func() error {
					if n.Load() < want {
						return errors.New("too few " + what)
					}
					return nil
				})
			}
			awaitMore("calls", &calls, 20)

			query(t, server.Postgres, "ALTER ROLE shop PASSWORD 'second'")
			check(t, tellPooler("second"))
			awaitMore("connections before the node has the new password", &withOld, 4)
			check(t, os.WriteFile(passwords, []byte("*:*:*:shop:second\n"), 0o600))
			awaitMore("connections with the new password", &withNew, 8)
			awaitMore("calls", &calls, 20)
		})
	}
}

func TestHookSuppliesTokenAndDialer(t *testing.T) {
	t.Parallel()
	server := serverWithRole(t)
	var attempts atomic.Int32
	e, err := engine.OpenWith(urlOfRole(1), "shop", func(_ context.Context, c *pgx.ConnConfig) error {
		if attempts.Add(1) == 1 {
			panic("no token yet")
		}
		c.Password = "first"
		c.DialFunc = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, fmt.Sprint("127.0.0.1:", server.Port))
		}
		return nil
	})
	check(t, err)
	defer e.Close()
	if _, err := e.Prepare(t.Context()); !errors.Is(err, external.ErrNotApplied) || !strings.Contains(err.Error(), "no token yet") {
		t.Errorf("got %v, want the panic as an outage", err)
	}
	_, err = e.Prepare(t.Context())
	check(t, err)
}

func TestLastGoodHostIsTriedFirst(t *testing.T) {
	t.Parallel()
	server := pgtest.New(t)
	const deadPort = 1 // the hook refuses it without a connection
	var deadDials atomic.Int32
	e, err := engine.OpenWith(sqlserver.URL("postgres", deadPort, server.Port), "shop", func(_ context.Context, c *pgx.ConnConfig) error {
		dial := c.DialFunc
		c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			if strings.HasSuffix(address, fmt.Sprint(":", deadPort)) {
				if !strings.HasSuffix(c.RuntimeParams["application_name"], "_probe") {
					deadDials.Add(1)
				}
				return nil, errors.New("the host is down")
			}
			return dial(ctx, network, address)
		}
		return nil
	})
	check(t, err)
	defer e.Close()
	_, err = e.Prepare(t.Context())
	check(t, err)
	_, err = e.Leases(t.Context()) // on a connection of another pool
	check(t, err)
	if n := deadDials.Load(); n != 1 {
		t.Errorf("the dead host was dialed %d times, want once", n)
	}
}

func TestBackupOutlastsTransactionTimeout(t *testing.T) {
	t.Parallel()
	server := pgtest.New(t)
	if query(t, server.Postgres, "SELECT count(*) FROM pg_settings WHERE name = 'transaction_timeout'") == "0" {
		t.Skip("needs PostgreSQL 17")
	}
	e, err := engine.Open(server.URL+"&transaction_timeout=2s", "shop")
	check(t, err)
	defer e.Close()
	_, err = e.Prepare(t.Context())
	check(t, err)
	backup, err := e.Snapshot(t.Context(), external.ForBackup)
	check(t, err)
	defer backup.Close()
	query(t, server.Postgres, "SELECT pg_sleep(2.5)")
	_, err = backup.Get(t.Context(), external.Key{Table: 1, Bytes: []byte("key")})
	check(t, err)
}

func TestWrongPasswordFileIsNotLoaded(t *testing.T) {
	t.Parallel()
	server := serverWithRole(t)
	passwords := filepath.Join(t.TempDir(), "passwords")
	check(t, os.WriteFile(passwords, []byte("*:*:*:shop:first\n"), 0o600))
	e, err := engine.Open(urlOfRole(server.Port)+"&passfile="+passwords, "shop")
	check(t, err)
	defer e.Close()
	_, err = e.Prepare(t.Context())
	check(t, err)
	reconnect := func() {
		query(t, server.Postgres, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'shop'")
		conformance.Eventually(t, func() error {
			_, err := e.Leases(t.Context())
			return err
		})
	}

	check(t, os.WriteFile(passwords, []byte("*:*:*:shop:second\n"), 0o600))
	reconnect()
	if err := e.Health().Credentials; err == nil || !strings.Contains(err.Error(), "password authentication failed") {
		t.Errorf("before the server has the password: got %v", err)
	}
	query(t, server.Postgres, "ALTER ROLE shop PASSWORD 'second'")
	reconnect()
	check(t, e.Health().Credentials)
}

func TestChangedPasswordIsReportedAsRefusedLogin(t *testing.T) {
	t.Parallel()
	server := serverWithRole(t)
	e, err := engine.Open(strings.Replace(urlOfRole(server.Port), "shop@", "shop:first@", 1), "shop")
	check(t, err)
	defer e.Close()
	_, err = e.Prepare(t.Context())
	check(t, err)
	query(t, server.Postgres, "ALTER ROLE shop PASSWORD 'second'")
	query(t, server.Postgres, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'shop'")
	conformance.Eventually(t, func() error {
		if _, err := e.Leases(t.Context()); !errors.Is(err, external.ErrLogin) {
			return fmt.Errorf("got %v, want a refused login", err)
		}
		return nil
	})
}

// openError returns the error of a start, which must be a refusal and not a wait for the server.
func openError(t *testing.T, url string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	args := append(conformance.NodeArgs(t), "-postgres", url, "-log-level", "error")
	node, err := service.Open(ctx, "shop", args, newTills(), Backend())
	if err == nil {
		node.Close()
		t.Fatal("the service has started")
	}
	if ctx.Err() != nil {
		t.Fatalf("the service has waited as for an outage: %v", err)
	}
	return err.Error()
}

func TestWrongPasswordBehindPgBouncerIsRefused(t *testing.T) {
	needs.Program(t, "postgresql", sqlserver.Bouncer())
	port, _, err := serverWithRole(t).BouncerWithPassword("shop", "first")
	check(t, err)
	for _, login := range []string{"shop:wrong@", "nobody:first@"} {
		url := strings.Replace(urlOfRole(port), "shop@", login, 1)
		if got := openError(t, url); !strings.Contains(got, "authentication failed") && !strings.Contains(got, "no such user") {
			t.Errorf("%s: got %s", login, got)
		}
	}
}

func TestMissingCreatePrivilegeNamesTheGrant(t *testing.T) {
	server := pgtest.New(t)
	query(t, server.Postgres, "CREATE ROLE shop LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC")
	url := urlOfRole(server.Port)
	_, grant, ok := strings.Cut(openError(t, url), "GRANT ")
	if !ok {
		t.Fatal("the error names no GRANT")
	}
	query(t, server.Postgres, "GRANT "+grant)
	args := append(conformance.NodeArgs(t), "-postgres", url, "-log-level", "error")
	node, err := service.Open(t.Context(), "shop", args, newTills(), Backend())
	check(t, err)
	check(t, node.Close())
}
