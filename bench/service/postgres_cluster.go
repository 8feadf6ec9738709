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
	if err := d.startHTTPServer("app", []string{databaseURLVariable + "=" + url}, postgresAppCommand); err != nil {
		return err
	}
	return d.waitReady(ctx)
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
	err = d.waitFor(ctx, "the primary", func(ctx context.Context) (err error) {
		conn, err = pgx.Connect(ctx, url)
		return err
	})
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)

	for i := 1; i < replicas; i++ {
		name := fmt.Sprint("standby", i)
		backup := pg.command("pg_basebackup", "--host=127.0.0.1", "--port="+strconv.Itoa(port), "--username=bench",
			"--pgdata="+name, "--write-recovery-conf", "--checkpoint=fast")
		backup.env = []string{"PGPASSWORD=" + password}
		if err := d.run(ctx, backup); err != nil {
			return "", err
		}
		if _, err := pg.startServer(d, name); err != nil {
			return "", err
		}
	}
	err = d.waitFor(ctx, "the standbys", func(ctx context.Context) error { return checkQuorum(ctx, conn) })
	if err != nil {
		return "", err
	}
	d.databaseURL = url
	_, err = conn.Exec(ctx, schemaSQL)
	return url, err
}

// initPrimary creates the primary's data directory.
func (pg *postgres) initPrimary(ctx context.Context, d *deployment, password string) error {
	passwordFile := filepath.Join(d.dir, "password")
	if err := os.WriteFile(passwordFile, []byte(password), 0o600); err != nil {
		return err
	}
	if pg.account != nil {
		for _, path := range []string{passwordFile, d.dir} {
			if err := os.Chown(path, pg.account.uid, pg.account.gid); err != nil {
				return err
			}
		}
	}
	return d.run(ctx, pg.command("initdb", "--pgdata=primary", "--username=bench", "--pwfile="+passwordFile,
		"--auth=scram-sha-256", "--encoding=UTF8", "--locale=C"))
}

// startServer starts a server on the data directory with the given name.
func (pg *postgres) startServer(d *deployment, name string) (port int, err error) {
	if port, err = d.reservePort(); err != nil {
		return 0, err
	}
	server := pg.command("postgres", "-D", name, "-p", strconv.Itoa(port))
	server.name = name
	for _, setting := range postgresSettings {
		server.args = append(server.args, "-c", setting)
	}
	return port, d.start(server)
}

// command describes a run of one of PostgreSQL's programs. SIGQUIT is the server's immediate shutdown, which still
// stops the backends and releases shared memory.
func (pg *postgres) command(program string, args ...string) command {
	return command{
		name: program, path: filepath.Join(pg.binDir, program), args: args,
		account: pg.account, stopSignal: syscall.SIGQUIT,
	}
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
