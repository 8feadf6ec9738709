// SPDX-License-Identifier: Apache-2.0

//go:build linux

package sqlserver

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// Program returns the path of one of PostgreSQL's programs. It is in the directory $BANYAN_TEST_POSTGRES, if that is
// set. Debian keeps them out of PATH.
func Program(name string) string {
	if dir := os.Getenv("BANYAN_TEST_POSTGRES"); dir != "" {
		return filepath.Join(dir, name)
	}
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + name); len(found) > 0 {
		return found[len(found)-1]
	}
	return name
}

// Postgres is a server with the superuser test, who needs no password.
type Postgres struct {
	Port int
	// Settings, such as "fsync=off", apply from the next Start on.
	Settings []string

	site    *Site
	program string // the path of postgres, if it is not the default
	process *harness.Process
}

// URL returns the connection URL of a database on the first of the ports that has a primary.
func URL(database string, ports ...int) string {
	var hosts []string
	for _, port := range ports {
		hosts = append(hosts, fmt.Sprint("127.0.0.1:", port))
	}
	return fmt.Sprintf("postgres://test@%s/%s?sslmode=disable", strings.Join(hosts, ","), database)
}

// Postgres creates and starts a server.
func (s *Site) Postgres(settings ...string) (*Postgres, error) {
	p := &Postgres{Port: s.Port(), Settings: settings, site: s}
	if err := p.create(Program("initdb")); err != nil {
		return nil, err
	}
	return p, p.Start()
}

// create turns checksums on, because their default differs between versions and pg_upgrade needs them to match.
func (p *Postgres) create(initdb string) error {
	_, err := p.site.run(initdb, "-D", p.dir(), "-U", "test", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync", "--data-checksums")
	return err
}

func (p *Postgres) dir() string { return filepath.Join(p.site.Dir, fmt.Sprint("postgres", p.Port)) }

// Start starts the server again, and waits until it answers.
func (p *Postgres) Start() (err error) {
	args := []string{"-D", p.dir(), "-p", strconv.Itoa(p.Port), "-h", "127.0.0.1", "-k", ""}
	for _, setting := range p.Settings {
		args = append(args, "-c", setting)
	}
	cmd := p.site.command(cmp.Or(p.program, Program("postgres")), args...)
	cmd.Abort = syscall.SIGQUIT
	p.process, err = p.site.start(cmd, func(context.Context) error {
		_, err := p.Query("SELECT 1")
		return err
	})
	return err
}

// Crash stops the server without a checkpoint.
func (p *Postgres) Crash() { p.process.Kill() }

// Stop is a fast shutdown.
func (p *Postgres) Stop() { _ = p.process.Stop(syscall.SIGINT, harness.Timeout) } // it may have crashed

// Query runs SQL, and returns the rows as lines of columns that are separated by |.
func (p *Postgres) Query(sql string) (string, error) {
	out, err := p.site.run(Program("psql"), "-XAtq", URL("postgres", p.Port), "-c", sql)
	return strings.TrimSpace(out), err
}

// Standby starts a streaming standby of p.
func (p *Postgres) Standby() (*Postgres, error) {
	standby := p.sibling()
	return standby, standby.Follow(p)
}

// Follow replaces the data of a stopped server with a copy of the primary's, and starts it as a standby.
func (p *Postgres) Follow(primary *Postgres) error {
	if err := os.RemoveAll(p.dir()); err != nil {
		return err
	}
	if _, err := p.site.run(Program("pg_basebackup"), "-d", URL("postgres", primary.Port), "-D", p.dir(), "-R", "-c", "fast", "--no-sync"); err != nil {
		return err
	}
	return p.Start()
}

// Promote makes a standby the primary.
func (p *Postgres) Promote() error {
	_, err := p.Query("SELECT pg_promote()")
	return err
}

// Bouncer starts PgBouncer in transaction mode before p, and returns its port.
func (p *Postgres) Bouncer() (port int, err error) {
	port, _, err = p.startBouncer("user=test", "auth_type = any")
	return port, err
}

// BouncerWithPassword is Bouncer for one user with a password. setPassword makes PgBouncer load another.
func (p *Postgres) BouncerWithPassword(user, password string) (port int, setPassword func(string) error, err error) {
	file := filepath.Join(p.site.Dir, "users")
	write := func(password string) error {
		return os.WriteFile(file, fmt.Appendf(nil, "%q %q\n", user, password), 0o644)
	}
	if err := write(password); err != nil {
		return 0, nil, err
	}
	port, process, err := p.startBouncer("", "auth_type = md5\nauth_file = "+file)
	return port, func(password string) error {
		if err := write(password); err != nil {
			return err
		}
		process.Signal(syscall.SIGHUP)
		return nil
	}, err
}

func (p *Postgres) startBouncer(user, authentication string) (port int, process *harness.Process, err error) {
	port = p.site.Port()
	config := filepath.Join(p.site.Dir, fmt.Sprint("pgbouncer", port))
	err = os.WriteFile(config, fmt.Appendf(nil, "[databases]\n* = host=127.0.0.1 port=%d %s\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"+
		"listen_port = %d\nunix_socket_dir =\n%s\npool_mode = transaction\ndefault_pool_size = 10\n"+
		"server_login_retry = 1\nmax_client_conn = 500\n", p.Port, user, port, authentication), 0o644)
	if err != nil {
		return 0, nil, err
	}
	process, err = p.site.start(p.site.command(Bouncer(), config), harness.Listens(port))
	return port, process, err
}

// RequirePasswords makes all users but test log in with a password.
func (p *Postgres) RequirePasswords() error {
	rules := "host all test 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n"
	if err := os.WriteFile(filepath.Join(p.dir(), "pg_hba.conf"), []byte(rules), 0o600); err != nil {
		return err
	}
	_, err := p.Query("SELECT pg_reload_conf()")
	return err
}

// Bouncer returns the path of PgBouncer.
func Bouncer() string {
	if path, err := exec.LookPath("pgbouncer"); err == nil {
		return path
	}
	return "/usr/sbin/pgbouncer"
}
