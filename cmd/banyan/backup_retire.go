// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/backupset"
)

func backupRetireCommand() *cobra.Command {
	var service, successor string
	c := &cobra.Command{
		Use: "retire SOURCE DATABASE", Short: "Let the backups of a database that is gone expire", Args: cobra.ExactArgs(2),
		Long: `Retire declares that DATABASE is gone for good, as after a disaster recovery or a test, and that the successor has
taken over SOURCE. "banyan backup ls" lists the databases.

A restore then prefers the successor's backups. The successor stops raising an alarm, and deletes the backups of
DATABASE when they are older than its retention. The command deletes nothing: it adds one empty object to SOURCE. To
undo it, delete that object. It is void as soon as DATABASE writes another backup.`,
		Example: "  banyan backup retire s3://backups/shop 0123abcd --successor 89abcdef",
		RunE: func(c *cobra.Command, args []string) error {
			if successor == "" {
				return usage(`retire needs --successor with the database that remains: "banyan backup ls" lists the databases`)
			}
			source := backupset.Source{Location: args[0], Service: service, OpenURL: openPlugin}
			store, objects, err := listBackups(c.Context(), source)
			if err != nil {
				return err
			}
			catalog, err := source.Catalog(objects)
			if err != nil {
				return sourceError(err)
			}
			r, err := catalog.Retire(args[1], successor)
			if err != nil {
				return sourceError(err)
			}
			if err := backupset.PutEmpty(c.Context(), store, r.Name()); err != nil {
				return fmt.Errorf("retire database %s: %w: you can also create the empty object %s with another tool", r.Database, err, r.Name())
			}
			fmt.Fprintf(c.ErrOrStderr(), "retired database %s, whose last backup is of %s (%s)\n",
				r.Database, r.Time.Format(time.RFC3339Nano), r.Name())
			return nil
		},
	}
	c.Flags().StringVar(&successor, "successor", "", "name of the database that remains")
	c.Flags().StringVar(&service, "service", "", "name of the service, if the location has backups of several")
	return strict(c)
}
