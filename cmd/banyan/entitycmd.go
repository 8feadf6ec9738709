// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
)

// entityCommand is what is about entities: package place's processes of which there is one for every key.
func entityCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "entity",
		Short: "Inspect, edit, export and import entities",
		Long: `Entity manages entities: processes of which the cluster runs at most one per key, such as one per
user or device. An entity starts on demand and sleeps when idle. Inspecting an entity does not wake
it.

The commands connect to any node that runs package place, and need the cluster's cookie.

Exit codes: 0 success, 1 failed, 2 invalid usage, 3 no such kind or stored key, or the node does not
run package place, 4 unreachable or timed out, 5 denied, 6 some nodes did not respond.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return usage("entity needs a subcommand: ls, get, keys, state, set, log, consumers, export, import, indexes, " +
				"duplicates, restore, delete, prune or reshard")
		},
	}
	c.AddCommand(entityListCommand(), entityGetCommand(), entityDeleteCommand(), entityPruneCommand(), entityReshardCommand())
	c.AddCommand(entityKeysCommand(), entityStateCommand(), entitySetCommand(), entityExportCommand(), entityRestoreCommand(),
		entityImportCommand(), entityIndexesCommand(), entityLogCommand(), entityConsumersCommand(), entityDuplicatesCommand())
	return strict(c)
}

func entityListCommand() *cobra.Command {
	var k connection
	var f format
	hottest := 5
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List entity kinds and their busiest keys", Args: cobra.NoArgs,
		Long: `Ls lists the entity kinds with totals for the cluster, followed by the keys that receive the most
messages. Starts, failures and shard moves are counted since each node started. -o wide and -o json
show each node separately.`,
		Example: "  banyan entity ls --node a@127.0.0.1 -n 20",
		RunE: func(c *cobra.Command, _ []string) error {
			if hottest < 0 || hottest > 100 {
				return usage("invalid -n %d: use 0 to 100", hottest)
			}
			return k.ask(c.Context(), &f, nil, func(ctx context.Context, node banyan.Atom) error {
				r, err := ops.PlaceAt(node).AllEntities(ctx, hottest)
				if err != nil {
					return entityError(node, err)
				}
				if err := printKinds(r.Kinds(hottest), c.OutOrStdout(), f); err != nil {
					return err
				}
				return partly(r.Failures())
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	c.Flags().IntVarP(&hottest, "hottest", "n", hottest, "number of busiest keys to show per kind, up to 100")
	return strict(c)
}

func entityError(node banyan.Atom, err error) error {
	if errors.Is(err, place.ErrNotStarted) {
		return coded{exitNotFound, err}
	}
	return explain(node, err)
}

func printKinds(list []ops.KindFigures, out io.Writer, f format) error {
	head := []string{"KIND", "AWAKE", "STARTS", "FAILED", "MOVES", "SHARDS", "AWAKE ON"}
	kinds := show(list, 6, head, func(k ops.KindFigures) string { return k.Kind }, func(k ops.KindFigures) []string {
		var on []string
		for _, n := range k.Nodes {
			on = append(on, fmt.Sprintf("%d on %s", n.Awake, n.Node))
		}
		return []string{k.Kind, fmt.Sprint(k.Awake), fmt.Sprint(k.Starts), fmt.Sprint(k.Failed), fmt.Sprint(k.Moves), fmt.Sprint(k.Shards), strings.Join(on, ", ")}
	})
	if err := kinds.print(out, f); err != nil || f.name != "table" && f.name != "wide" {
		return err
	}
	busiest := rows[[]string]{narrow: 4, head: []string{"BUSIEST", "MESSAGES/S", "QUEUE", "NODE"}, cols: slices.Clone[[]string]}
	for _, k := range list {
		for _, h := range k.Hottest {
			busiest.list = append(busiest.list, []string{k.Kind + "/" + h.Key, perSecond(h.Rate), fmt.Sprint(h.Queue), string(h.Node)})
		}
	}
	if len(busiest.list) == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(out); err != nil {
		return err
	}
	return busiest.print(out, f)
}

func entityGetCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "get KIND/KEY", Short: "Show the status and placement of an entity", Args: cobra.RangeArgs(1, 2),
		Long: `Get shows the node and status of an entity, and how each node ranks as a placement for it. It does
not wake the entity. If the kind contains a slash, give kind and key as two arguments.

For a kind that is saved in the database, the last line shows the stored state as JSON, as does
"stored" with -o json. "banyan entity state" prints only the state, in the form that "banyan entity
set" reads.`,
		Example: "  banyan entity get cart/user-42 --node a@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			kind, key, err := entityArgs(args)
			if err != nil {
				return err
			}
			return k.askStored(c.Context(), &f, func(ctx context.Context, node banyan.Atom) error {
				i, err := ops.PlaceAt(node).Entity(ctx, kind, key)
				if err != nil {
					return entityError(node, err)
				}
				stored, _ := ops.PlaceAt(node).State(ctx, kind, key) // empty for a kind that is not saved
				return printEntity(i, stored, c.OutOrStdout(), f)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	return strict(c)
}

// entityArgs parses KIND/KEY, or KIND KEY.
func entityArgs(args []string) (kind, key string, err error) {
	kind, key, _ = strings.Cut(args[0], "/")
	if len(args) == 2 {
		kind, key = args[0], args[1]
	}
	if kind == "" || key == "" {
		return "", "", usage("invalid entity %q: want KIND/KEY, like cart/user-42", args[0])
	}
	return kind, key, nil
}

// entityJSON is what is printed of one entity. Its fields are a contract.
type entityJSON struct {
	Kind     string          `json:"kind"`
	Key      string          `json:"key"`
	Shard    int             `json:"shard"`
	Node     string          `json:"node"`  // "": nobody has its shard
	Token    string          `json:"token"` // a number of 64 bits
	State    string          `json:"state"`
	PID      string          `json:"pid,omitempty"` // none: it is not awake
	Started  *time.Time      `json:"started,omitempty"`
	Messages uint64          `json:"messages"` // since then
	Queue    int             `json:"queue"`
	Remind   *time.Time      `json:"remind,omitempty"` // when it is reminded of something next
	Nodes    []candidateJSON `json:"nodes"`

	Version   string          `json:"version,omitempty"` // of the stored state
	Stored    json.RawMessage `json:"stored,omitempty"`
	LastError string          `json:"last_error,omitempty"`
}

func printEntity(i ops.EntityInfo, stored place.StoredEntity, out io.Writer, f format) error {
	nodes := candidateTable(place.Explanation{Name: i.Kind + "/" + i.Key, Token: i.Token, State: i.State, Nodes: i.Nodes})
	if f.name != "table" && f.name != "wide" {
		j := entityJSON{Kind: i.Kind, Key: i.Key, Shard: i.Shard, Node: string(i.Node), Token: fmt.Sprint(i.Token), State: i.State, PID: pidText(i.PID),
			Started: timeJSON(i.Started), Messages: i.Messages, Queue: i.Queue, Remind: timeJSON(i.Remind), Nodes: nodes.list,
			Version: stored.Version, Stored: stored.JSON, LastError: i.LastError}
		return rows[entityJSON]{list: []entityJSON{j}, name: func(e entityJSON) string { return e.Node }}.print(out, f)
	}
	lines := []string{fmt.Sprintf("%s/%s: %s", i.Kind, i.Key, i.State)}
	if i.Node != "" {
		lines = append(lines, fmt.Sprintf("in shard %d, on %s, with token %d", i.Shard, i.Node, i.Token))
	}
	if !i.PID.IsZero() {
		lines = append(lines, fmt.Sprintf("%v: %d messages since %s, %d queued", i.PID, i.Messages, i.Started.Format(time.RFC3339), i.Queue))
	}
	if !i.Remind.IsZero() {
		lines = append(lines, "next reminder at "+i.Remind.Format(time.RFC3339))
	}
	for _, l := range lines {
		_, _ = fmt.Fprintln(out, printable(l)) // print tells
	}
	_, _ = fmt.Fprintln(out) // likewise
	if err := nodes.print(out, f); err != nil || stored.Version == "" {
		return err
	}
	_, err := fmt.Fprintf(out, "\nstored, version %s: %s\n", stored.Version, printable(string(stored.JSON)))
	return err
}

// timeJSON is a time, or nothing.
func timeJSON(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.UTC()
	return &t
}
