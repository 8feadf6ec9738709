// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/jackc/pgx/v5"
)

// postgresSettings apply to the primary and the standbys. Keep bench/README.md in step with them.
var postgresSettings = []string{
	"listen_addresses=127.0.0.1",
	"unix_socket_directories=",

	// A commit returns when the primary and at least one standby have flushed it.
	"fsync=on",
	"full_page_writes=on",
	"synchronous_commit=on",
	"synchronous_standby_names=ANY 1 (*)",

	// The data fits in memory, and no checkpoint starts during a round.
	"shared_buffers=512MB",
	"max_wal_size=8GB",
	"checkpoint_timeout=30min",
}

// start starts the servers and the application. One application process uses less CPU per request than three, because
// it needs fewer connections.
func (pg *postgres) start(ctx context.Context, d *deployment) error {
	url, err := pg.startServers(ctx, d)
	if err != nil {
		return err
	}
	if _, err := d.startPostgresApp(url); err != nil {
		return err
	}
	return d.waitReady(ctx)
}

// startPostgresApp adds an application server, with further flags.
func (d *deployment) startPostgresApp(url string, flags ...string) (*harness.Process, error) {
	addr := fmt.Sprint("127.0.0.1:", d.Port())
	d.addrs = append(d.addrs, addr)
	args := append([]string{postgresAppCommand, "-http", addr}, flags...)
	return d.Start(d.httpServer(args...).WithEnv(databaseURLVariable + "=" + url))
}

// startBackend starts the same servers, and Banyan nodes that store everything in them.
func (pg *postgres) startBackend(ctx context.Context, d *deployment, nodes int) error {
	url, err := pg.startServers(ctx, d)
	if err != nil {
		return err
	}
	return startNodes(ctx, d, nodes, replicas, "BANYAN_POSTGRES="+url)
}

// startServers starts a primary and two streaming standbys.
func (pg *postgres) startServers(ctx context.Context, d *deployment) (url string, err error) {
	password := rand.Text()
	if err := pg.initPrimary(ctx, d, password); err != nil {
		return "", err
	}
	port, err := pg.startServer(d, "primary")
	if err != nil {
		return "", err
	}
	url = fmt.Sprintf("postgres://bench:%s@127.0.0.1:%d/postgres?sslmode=disable", password, port)
	var conn *pgx.Conn
	err = d.Await(ctx, "the primary", func(ctx context.Context) (err error) {
		conn, err = pgx.Connect(ctx, url)
		return err
	})
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)

	for i := 1; i < replicas; i++ {
		name := fmt.Sprint("standby", i)
		backup := pg.command(d, "pg_basebackup", "--host=127.0.0.1", "--port="+strconv.Itoa(port), "--username=bench",
			"--pgdata="+name, "--write-recovery-conf", "--checkpoint=fast")
		if _, err := backup.WithEnv("PGPASSWORD=" + password).Run(ctx); err != nil {
			return "", err
		}
		if _, err := pg.startServer(d, name); err != nil {
			return "", err
		}
	}
	err = d.Await(ctx, "the standbys", func(ctx context.Context) error { return checkQuorum(ctx, conn) })
	if err != nil {
		return "", err
	}
	d.databaseURL = url
	_, err = conn.Exec(ctx, schemaSQL)
	return url, err
}

// initPrimary creates the primary's data directory.
func (pg *postgres) initPrimary(ctx context.Context, d *deployment, password string) error {
	passwordFile := filepath.Join(d.Dir, "password")
	if err := os.WriteFile(passwordFile, []byte(password), 0o600); err != nil {
		return err
	}
	if pg.account != nil {
		for _, path := range []string{passwordFile, d.Dir} {
			if err := os.Chown(path, pg.account.UID, pg.account.GID); err != nil {
				return err
			}
		}
	}
	_, err := pg.command(d, "initdb", "--pgdata=primary", "--username=bench", "--pwfile="+passwordFile,
		"--auth=scram-sha-256", "--encoding=UTF8", "--locale=C").Run(ctx)
	return err
}

// startServer starts a server on the data directory with the given name.
func (pg *postgres) startServer(d *deployment, name string) (port int, err error) {
	port = d.Port()
	server := pg.command(d, "postgres", "-D", name, "-p", strconv.Itoa(port))
	server.Name = name
	for _, setting := range postgresSettings {
		server.Args = append(server.Args, "-c", setting)
	}
	_, err = d.Start(server)
	return port, err
}

// command describes a run of one of PostgreSQL's programs. SIGQUIT is the server's immediate shutdown, which still
// stops the backends and releases shared memory.
func (pg *postgres) command(d *deployment, program string, args ...string) harness.Command {
	c := harness.Cmd(filepath.Join(pg.binDir, program), args...)
	c.Dir = d.Dir
	c.Unset = notInherited
	c.User = pg.account
	c.Abort = syscall.SIGQUIT
	return c
}

// holdSnapshot keeps a snapshot open, as a long report does, until release is called.
func holdSnapshot(ctx context.Context, url string) (release func(), err error) {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM counters"); err != nil {
		conn.Close(ctx)
		return nil, err
	}
	return func() { conn.Close(ctx) }, nil
}

// checkQuorum returns an error unless both standbys are streaming as members of the synchronous quorum.
func checkQuorum(ctx context.Context, primary *pgx.Conn) error {
	const sql = `SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'`
	var standbys int
	if err := primary.QueryRow(ctx, sql).Scan(&standbys); err != nil {
		return err
	}
	if standbys != replicas-1 {
		return fmt.Errorf("%d of %d standbys are in the quorum", standbys, replicas-1)
	}
	return nil
}
