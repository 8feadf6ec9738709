// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/banyan-go/banyan/backup"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/service/internal/backups"
)

// BackupStore lets the flags -backup-dir, -restore and -check-state accept URLs with the given scheme, such as "s3".
// open must validate a URL and return its store, without using the network.
func BackupStore(scheme string, open func(url string) (backup.Store, error)) Option {
	return option(func(p *parts) {
		if p.backupStores == nil {
			p.backupStores = backupStores{}
		}
		p.backupStores[strings.ToLower(scheme)] = open
	})
}

// backupStores are by scheme.
type backupStores map[string]func(url string) (backup.Store, error)

func (all backupStores) open(url string) (backup.Store, error) {
	scheme := backupset.Scheme(url)
	switch host, _, _ := strings.Cut(url[len(scheme+"://"):], "?"); {
	case strings.Contains(host, ":") && strings.Contains(host, "@"): // URLs are logged
		return nil, errors.New("the URL contains a password: pass credentials in the environment")
	case all[scheme] != nil:
		return all[scheme](url)
	case scheme == "s3":
		return nil, errors.New("this build cannot use s3:// URLs: pass s3.Backups() of the module contrib/s3 to service.Main")
	}
	return nil, fmt.Errorf("this build cannot use %s:// URLs: give a path, or pass service.BackupStore to service.Main", scheme)
}

// backupConfig has the settings for taking and restoring backups.
type backupConfig struct {
	restore, restoreBefore        string
	restorePaused                 bool
	backupDir                     string
	backupEvery, backupIncrements time.Duration
	backupKeep                    int
	backupStores                  backupStores

	// Set by checkBackups.
	backupStore   backup.Store
	restoreSource backupset.Source
}

func (c *config) addBackupFlags() {
	f := c.flags
	f.StringVar(&c.restore, "restore", "",
		"a backup `file`, directory or URL to restore if the database is empty; - waits for \"banyan db restore\"")
	f.StringVar(&c.restoreBefore, "restore-before", "",
		"restore the last backup before this `time`, such as 2027-01-31T14:05:00Z; by default the newest")
	f.BoolVar(&c.restorePaused, "restore-paused", true,
		"restore with all jobs, posts, reminders and consumers paused, until \"banyan job resume --all\"; false runs them at once")
	f.StringVar(&c.backupDir, "backup-dir", "", "a `directory` or URL for scheduled backups; by default none are taken")
	f.DurationVar(&c.backupEvery, "backup-every", 6*time.Hour, "the `time` between full backups")
	f.DurationVar(&c.backupIncrements, "backup-increments", 0, "the `time` between incremental backups; by default none are taken")
	f.IntVar(&c.backupKeep, "backup-keep", 28, "the `number` of full backups to keep, with their increments")
}

func (c *config) backupSource(location string) backupset.Source {
	return backupset.Source{Location: location, Service: c.flags.Name(), Now: time.Now(), OpenURL: c.backupStores.open}
}

func (c *config) checkBackups() (errs []error) {
	report := func(name string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", c.sources[name], err))
		}
	}
	for _, name := range []string{"backup-every", "backup-keep", "backup-increments"} {
		if c.backupDir == "" && c.sources[name] != "" {
			errs = append(errs, fmt.Errorf("%s has no effect without -backup-dir", c.sources[name]))
		}
	}
	switch {
	case c.backupIncrements == 0:
	case c.backupIncrements < time.Second || c.backupIncrements >= c.backupEvery:
		report("backup-increments", errors.New("use 1s or more, and less than -backup-every"))
	case c.postgres != "":
		report("backup-increments", errors.New("not available with -postgres: use the server's point-in-time recovery"))
	}
	var err error
	c.backupStore = backupset.Dir(c.backupDir)
	if backupset.Scheme(c.backupDir) != "" {
		c.backupStore, err = c.backupStores.open(c.backupDir)
		report("backup-dir", err)
	} else if _, missing := os.Stat(c.backupDir); missing != nil && strings.HasPrefix(strings.ToLower(c.backupDir), "s3:") {
		report("backup-dir", errors.New("invalid URL: want s3://BUCKET/PREFIX"))
	}
	c.restoreSource = c.backupSource(c.restore)
	if backupset.Scheme(c.restore) != "" {
		_, _, err = c.restoreSource.Store()
		report("restore", err)
	}
	if !c.restorePaused && c.restore == "-" {
		report("restore-paused", errors.New(`with "-restore -", pass --paused=false to "banyan db restore" instead`))
	}
	if c.restoreBefore != "" {
		c.restoreSource.Before, err = backupset.ParseTime(c.restoreBefore, time.Now())
		report("restore-before", err)
		if c.restore == "" || c.restore == "-" {
			report("restore-before", errors.New("it needs -restore with a directory or a URL"))
		}
	}
	return errs
}

func (c *backupConfig) schedule(service string) backups.Config {
	return backups.Config{Service: service, Location: c.backupDir, Store: c.backupStore,
		Every: c.backupEvery, Increments: c.backupIncrements, Keep: c.backupKeep}
}
