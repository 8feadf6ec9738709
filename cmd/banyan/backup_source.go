// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/place"
)

// backupSource has the flags that select a restore point.
type backupSource struct {
	before, service, database string
	restores                  bool      // the command changes a service, so a point that is much older than --before is refused
	taken                     time.Time // of the point that read has opened; zero if its name has no time
}

func (s *backupSource) flags(c *cobra.Command) {
	c.Flags().StringVar(&s.before, "before", "", "ignore backups after this time, like 2027-01-31T14:05:00Z, or age, like 90m")
	c.Flags().StringVar(&s.service, "service", "", "name of the service, if the location has backups of several")
	c.Flags().StringVar(&s.database, "database", "", "name of the database, if the location has backups of several")
}

func (s *backupSource) at(c *cobra.Command, location string) (source backupset.Source, err error) {
	source = backupset.Source{Location: location, Service: s.service, Database: s.database, OpenURL: openPlugin}
	if c.Flags().Changed("before") { // an unset shell variable must not select the newest backup
		now := time.Now()
		source.Before, err = backupset.ParseTime(s.before, now)
		if err != nil {
			return source, usage("--before: %w", err)
		}
		if source.Before.After(now) {
			fmt.Fprintf(c.ErrOrStderr(), "warning: --before is in the future: check its time zone; it is now %s\n",
				now.UTC().Format(time.RFC3339))
		}
	}
	return source, nil
}

// read passes the selected backup to do, as one uncompressed stream.
func (s *backupSource) read(ctx context.Context, c *cobra.Command, location string, do func(io.Reader) error) error {
	source, err := s.at(c, location)
	switch {
	case err != nil:
		return err
	case location == "-" && s.before != "":
		return usage("--before needs a directory or a URL, not standard input")
	case location == "-" && s.database != "":
		return usage("--database needs a directory or a URL, not standard input")
	case location == "-":
		r, err := backupset.Decompress(c.InOrStdin())
		if err != nil {
			return err
		}
		return do(r)
	}
	r, point, err := source.Open(ctx)
	if err != nil {
		return sourceError(err)
	}
	defer r.Close()
	if err := source.CheckGap(point, "--before"); err != nil && s.restores {
		return sourceError(err)
	}
	s.taken = point.Time
	if !point.Time.IsZero() {
		fmt.Fprintf(c.ErrOrStderr(), "reading the backup of %s (%s)\n", point.Time.Format(time.RFC3339Nano), point.Name())
	}
	if gap := source.Gap(point); gap > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "warning: that backup is %v older than --before, and lacks the writes in between\n", gap)
	}
	return do(r)
}

func sourceError(err error) error {
	if errors.As(err, new(coded)) {
		return err
	}
	return coded{exitUsage, err}
}

// entities is place.ReadBackup for the selected backup.
func (s *backupSource) entities(c *cobra.Command, location, kind string, match func(string) bool) iter.Seq2[place.BackupEntity, error] {
	return func(yield func(place.BackupEntity, error) bool) {
		err := s.read(c.Context(), c, location, func(r io.Reader) error {
			for e, err := range place.ReadBackup(r, kind, match) {
				switch {
				case c.Context().Err() != nil:
					return errInterrupted
				case errors.Is(err, place.ErrNotStarted):
					return coded{exitNotFound, err}
				case err != nil || !yield(e, nil):
					return err
				}
			}
			return nil
		})
		if err != nil {
			yield(place.BackupEntity{}, err)
		}
	}
}

func hasPrefix(prefix string) func(string) bool {
	return func(key string) bool { return strings.HasPrefix(key, prefix) }
}
