// SPDX-License-Identifier: Apache-2.0

//go:build linux

package sqlserver

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// sibling returns a server with the settings of p, and without data.
func (p *Postgres) sibling() *Postgres {
	return &Postgres{Port: p.site.Port(), Settings: slices.Clone(p.Settings), site: p.site}
}

// DumpTo copies the database postgres to a URL with pg_dump, which gets the flags, and pg_restore.
func (p *Postgres) DumpTo(url string, flags ...string) error {
	file := p.dir() + ".dump"
	if _, err := p.site.run(Program("pg_dump"), append(flags, "-Fc", "-f", file, URL("postgres", p.Port))...); err != nil {
		return err
	}
	_, err := p.site.run(Program("pg_restore"), "-d", url, file)
	return err
}

// BaseBackup returns a stopped server with a copy of p's files.
func (p *Postgres) BaseBackup() (*Postgres, error) {
	backup := p.sibling()
	_, err := p.site.run(Program("pg_basebackup"), "-d", URL("postgres", p.Port), "-D", backup.dir(), "-c", "fast", "--no-sync")
	return backup, err
}

// Recover starts a base backup, which replays the WAL of source up to a restore point and then accepts writes. The
// source needs a wal_keep_size.
func (p *Postgres) Recover(source *Postgres, point string) error {
	p.Settings = append(p.Settings, "restore_command=cp "+source.dir()+"/pg_wal/%f %p", "recovery_target_name="+point,
		"recovery_target_action=promote", "hot_standby=off")
	if _, err := p.site.run("touch", filepath.Join(p.dir(), "recovery.signal")); err != nil {
		return err
	}
	return p.Start()
}

// NewerPrograms returns the directory with the programs of a later major version, or "".
func NewerPrograms() string { return os.Getenv("BANYAN_TEST_POSTGRES_NEW") }

// Upgrade stops p, and starts a server of NewerPrograms with what pg_upgrade makes of its data.
func (p *Postgres) Upgrade() (*Postgres, error) {
	p.Stop()
	next := p.sibling()
	bin := NewerPrograms()
	old, err := exec.LookPath(p.process.Command.Args[0])
	if err != nil {
		return nil, err
	}
	next.program = filepath.Join(bin, "postgres")
	if err := next.create(filepath.Join(bin, "initdb")); err != nil {
		return nil, err
	}
	if _, err := p.site.run(filepath.Join(bin, "pg_upgrade"), "-U", "test", "--no-sync",
		"-b", filepath.Dir(old), "-B", bin, "-d", p.dir(), "-D", next.dir()); err != nil {
		return nil, err
	}
	return next, next.Start()
}
