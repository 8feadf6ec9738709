// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
)

func backupKindsCommand() *cobra.Command {
	var s backupSource
	var f format
	type row struct { // its fields are a contract
		Kind     string `json:"kind"`
		Entities int    `json:"entities"`
	}
	c := &cobra.Command{
		Use: "kinds SOURCE", Short: "Verify a backup, and count its entities by kind", Args: cobra.ExactArgs(1),
		Example: "  banyan backup kinds shop.backup",
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			return s.read(c.Context(), c, args[0], func(r io.Reader) error {
				counts, err := friend.Of[place.Placer]().BackupKinds(r)
				if err != nil {
					return err
				}
				table := rows[row]{narrow: 2, head: []string{"KIND", "ENTITIES"}, name: func(r row) string { return r.Kind },
					cols: func(r row) []string { return []string{r.Kind, fmt.Sprint(r.Entities)} }}
				for _, kind := range slices.Sorted(maps.Keys(counts)) {
					table.list = append(table.list, row{kind, counts[kind]})
				}
				return table.print(c.OutOrStdout(), f)
			})
		},
	}
	s.flags(c)
	f.flags(c)
	return strict(c)
}

func backupKeysCommand() *cobra.Command {
	var s backupSource
	var f format
	var prefix string
	c := &cobra.Command{
		Use: "keys SOURCE KIND", Short: "List the keys of a kind in a backup", Args: cobra.ExactArgs(2),
		Example: "  banyan backup keys shop.backup cart --prefix user-",
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			return printKeys(c.OutOrStdout(), func(yield func(string, error) bool) {
				for e, err := range s.entities(c, args[0], args[1], hasPrefix(prefix)) {
					if !yield(e.Key, err) {
						return
					}
				}
			}, f)
		},
	}
	s.flags(c)
	f.flags(c)
	c.Flags().StringVar(&prefix, "prefix", "", "only keys that start with this text")
	return strict(c)
}

// backupEntityJSON is the output of "backup get" and "backup export". Its fields are a contract.
type backupEntityJSON struct {
	Key       string          `json:"key"`
	Changed   *time.Time      `json:"changed"` // null if unknown
	State     json.RawMessage `json:"state"`
	Reminders []scheduledJSON `json:"reminders"`
}

func printBackupEntity(w io.Writer, e place.BackupEntity, indent string) error {
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false)
	out.SetIndent("", indent)
	return out.Encode(backupEntityJSON{e.Key, timeJSON(e.Changed), e.JSON(), scheduledOf(e.Reminders())})
}

const untypedHelp = `

The state is rendered without its Go type: bytes appear as text or in hexadecimal. So it is not input for "banyan entity
set" or "banyan entity import". Use "banyan entity restore" to put it back.`

func backupGetCommand() *cobra.Command {
	var s backupSource
	c := &cobra.Command{
		Use: "get SOURCE KIND/KEY", Short: "Print an entity in a backup as JSON", Args: cobra.RangeArgs(2, 3),
		Long:    "Get prints an object with key, changed, state and reminders. Kind and key may also be two arguments." + untypedHelp,
		Example: "  banyan backup get /var/backups/shop cart/user-42 --before 1h",
		RunE: func(c *cobra.Command, args []string) error {
			kind, key, err := entityArgs(args[1:])
			if err != nil {
				return err
			}
			for e, err := range s.entities(c, args[0], kind, func(k string) bool { return k == key }) {
				if err != nil {
					return err
				}
				return printBackupEntity(jsonOutput(c.OutOrStdout()), e, "  ")
			}
			return coded{exitNotFound, fmt.Errorf(`%s is not in the backup: "banyan backup keys" lists the keys`,
				printable(kind+"/"+key))}
		},
	}
	s.flags(c)
	return strict(c)
}

func backupExportCommand() *cobra.Command {
	var s backupSource
	var prefix string
	c := &cobra.Command{
		Use: "export SOURCE KIND [FILE|-]", Short: "Write the entities of a kind in a backup as JSON Lines",
		Args:    cobra.RangeArgs(2, 3),
		Long:    "Export writes one object with key, changed, state and reminders for each entity, in key order." + untypedHelp,
		Example: "  banyan backup export shop.backup cart carts.jsonl",
		RunE: func(c *cobra.Command, args []string) error {
			return writeOutput(c, fileArg(args, 2), func(w io.Writer) error {
				for e, err := range s.entities(c, args[0], args[1], hasPrefix(prefix)) {
					if err == nil {
						err = printBackupEntity(w, e, "")
					}
					if err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	s.flags(c)
	c.Flags().StringVar(&prefix, "prefix", "", "only keys that start with this text")
	return strict(c)
}
