// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

func entityStateCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "state KIND/KEY", Short: "Print the stored state of an entity as JSON", Args: cobra.RangeArgs(1, 2),
		Long: `State prints the committed state of an entity as JSON, in the form that "banyan entity set" reads. The version and
any warning go to standard error. No handler runs. Kind and key may also be two arguments.

-o json prints an object with kind, key, version, changed, state, reminders and outbox (up to 100 items), and with
problem if there is a warning. -o name prints only the version. The exit code is 3 if nothing is stored for the key.`,
		Example: `  banyan entity state cart/user-42 --node a@127.0.0.1 > cart.json
  banyan entity state cart/user-42 --node a@127.0.0.1 -o json`,
		RunE: func(c *cobra.Command, args []string) error {
			kind, key, err := entityArgs(args)
			if err != nil {
				return err
			}
			if err := f.check(); err != nil {
				return err
			}
			return k.withKind(c, kind, func(ctx context.Context, client *kindClient) error {
				var e place.StoredEntity
				err := client.request(ctx, func(ctx context.Context, at ops.Place) (err error) {
					if f.name == "json" || f.name == "jsonl" {
						e, err = at.Get(ctx, kind, key)
					} else {
						e, err = at.State(ctx, kind, key)
					}
					return err
				})
				switch {
				case err != nil:
					return err
				case e.Version == "":
					return coded{exitNotFound, fmt.Errorf(`%s has no stored state: "banyan entity keys" lists the keys`,
						printable(kind+"/"+key))}
				case e.Problem != "":
					client.log.print(problemWarning(kind, key, e.Problem))
				}
				return printStored(c.OutOrStdout(), client.log, storedOf(kind, key, e), f)
			})
		},
	}
	k.requestFlags(c)
	f.flags(c)
	return strict(c)
}

func problemWarning(kind, key, problem string) string {
	return fmt.Sprintf("warning: %s: %s", printable(kind+"/"+key), problem)
}

// storedJSON is the output of "entity state -o json". Its fields are a contract.
type storedJSON struct {
	Kind      string          `json:"kind"`
	Key       string          `json:"key"`
	Version   string          `json:"version"`
	Changed   *time.Time      `json:"changed"` // null if unknown
	Problem   string          `json:"problem,omitempty"`
	State     json.RawMessage `json:"state"`
	Reminders []scheduledJSON `json:"reminders"`
	Outbox    []scheduledJSON `json:"outbox"`
}

type scheduledJSON struct {
	Name    string     `json:"name"`
	Message string     `json:"message,omitempty"`
	Payload string     `json:"payload"` // a string, because the JSON is cut off after 4 KiB
	Due     *time.Time `json:"due,omitempty"`
}

func scheduledOf(list []place.Scheduled) []scheduledJSON {
	out := []scheduledJSON{}
	for _, s := range list {
		out = append(out, scheduledJSON{s.Name, s.Message, s.JSON, timeJSON(s.Due)})
	}
	return out
}

func storedOf(kind, key string, e place.StoredEntity) storedJSON {
	return storedJSON{kind, key, e.Version, timeJSON(e.Changed), e.Problem, e.JSON, scheduledOf(e.Reminders), scheduledOf(e.Outbox)}
}

func printStored(w io.Writer, log *progressLog, s storedJSON, f format) error {
	e := json.NewEncoder(jsonOutput(w))
	e.SetEscapeHTML(false)
	if f.name != "jsonl" {
		e.SetIndent("", "  ")
	}
	switch f.name {
	case "json", "jsonl":
		return e.Encode(s)
	case "name":
		_, err := fmt.Fprintln(w, printable(s.Version))
		return err
	}
	if err := e.Encode(s.State); err != nil {
		return err
	}
	log.print("version " + s.Version)
	return nil
}
