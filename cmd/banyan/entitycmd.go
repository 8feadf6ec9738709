// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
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
	"github.com/banyan-go/banyan/introspect"
	"github.com/banyan-go/banyan/place"
)

// entityCommand is what is about entities: package place's processes of which there is one for every key.
func entityCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "entity",
		Short: "Inspect, edit, export and import entities",
		Long: `Entity is about processes of which the cluster has one for every key, as for each user or device. They are awake while somebody
needs them. Asking about one wakes nobody.

It asks a running node, over a link of its own for which it needs the cluster's cookie. Any node answers that takes part.

Exit codes: 0 done, 1 failed, 2 wrong usage, 3 the node takes no part, or has no such kind or stored key, 4 not reached or no answer in time, 5 denied, 6 some nodes are missing.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return usage("entity wants ls, get, keys, state, set, export, import, indexes, delete, prune or reshard")
		},
	}
	c.AddCommand(entityListCommand(), entityGetCommand(), entityDeleteCommand(), entityPruneCommand(), entityReshardCommand())
	c.AddCommand(entityKeysCommand(), entityStateCommand(), entitySetCommand(), entityExportCommand(),
		entityImportCommand(), entityIndexesCommand())
	return strict(c)
}

func entityListCommand() *cobra.Command {
	var k connection
	var f format
	hottest := 5
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List the kinds of entities: how many are awake, and the busiest keys", Args: cobra.NoArgs,
		Long: `Ls lists the kinds of entities, of all nodes together, and below them the keys that get the most messages. Starts, failures and moves
count from the start of each node; a move is a shard, which is a part of the keys. -o wide and -o json tell of each node.`,
		Example: "  banyan entity ls --node a@127.0.0.1 -n 20",
		RunE: func(c *cobra.Command, _ []string) error {
			if hottest < 0 || hottest > 100 {
				return usage("-n %d: use 0 to 100", hottest)
			}
			return k.ask(c.Context(), &f, nil, func(ctx context.Context, node banyan.Atom) error {
				r, err := place.At(node).AllEntities(ctx, hottest)
				if err != nil {
					return entityError(node, err)
				}
				list := kindsOf(r.List, hottest)
				if err := printKinds(list, c.OutOrStdout(), f); err != nil {
					return err
				}
				var silent []introspect.Failure
				for _, n := range r.Silent {
					silent = append(silent, introspect.Failure{Node: n, Why: "it gives no answer, or runs an older program"})
				}
				return partly(silent)
			})
		},
	}
	k.flags(c, answerTime)
	f.flags(c)
	c.Flags().IntVarP(&hottest, "hottest", "n", hottest, "how many of the busiest keys of each kind are printed, up to 100")
	return strict(c)
}

func entityError(node banyan.Atom, err error) error {
	switch {
	case errors.Is(err, place.ErrNotStarted):
		return coded{exitNotFound, err}
	case errors.Is(err, banyan.ErrNotUnderstood):
		return fmt.Errorf("%s runs an older program, which does not tell of entities: ask another node", node)
	}
	return explain(node, err)
}

// kindJSON is what is printed of one kind of entities. Its fields are a contract.
type kindJSON struct {
	Kind    string         `json:"kind"`
	Awake   int            `json:"awake"`
	Starts  uint64         `json:"starts"`
	Failed  uint64         `json:"failed"`
	Moves   uint64         `json:"moves"`
	Nodes   []kindNodeJSON `json:"nodes"`
	Hottest []hotJSON      `json:"hottest"` // the busiest first
}

// kindNodeJSON is the same of one node.
type kindNodeJSON struct {
	Node   string `json:"node"`
	Shards int    `json:"shards"`
	Awake  int    `json:"awake"`
	Starts uint64 `json:"starts"`
	Failed uint64 `json:"failed"`
	Moves  uint64 `json:"moves"`
}

type hotJSON struct {
	Key   string  `json:"key"`
	Node  string  `json:"node"`
	Rate  float64 `json:"messages_per_second"`
	Queue int     `json:"queue"`
}

// kindsOf sums up what the nodes say. list is in the order of kinds.
func kindsOf(list []place.EntityFigures, hottest int) (kinds []kindJSON) {
	for _, e := range list {
		if n := len(kinds); n == 0 || kinds[n-1].Kind != e.Kind {
			kinds = append(kinds, kindJSON{Kind: e.Kind, Nodes: []kindNodeJSON{}, Hottest: []hotJSON{}})
		}
		k := &kinds[len(kinds)-1]
		k.Awake, k.Starts, k.Failed, k.Moves = k.Awake+e.Awake, k.Starts+e.Starts, k.Failed+e.Failed, k.Moves+e.Moves
		k.Nodes = append(k.Nodes, kindNodeJSON{string(e.Node), e.Shards, e.Awake, e.Starts, e.Failed, e.Moves})
		for _, h := range e.Hot {
			k.Hottest = append(k.Hottest, hotJSON{h.Key, string(e.Node), h.Rate, h.Queue})
		}
	}
	for i := range kinds {
		h := kinds[i].Hottest
		slices.SortStableFunc(h, func(a, b hotJSON) int { return cmp.Compare(b.Rate, a.Rate) })
		kinds[i].Hottest = h[:min(len(h), hottest)]
	}
	return kinds
}

func printKinds(list []kindJSON, out io.Writer, f format) error {
	r := rows[kindJSON]{list: list, narrow: 6, name: func(k kindJSON) string { return k.Kind },
		head: []string{"KIND", "AWAKE", "STARTS", "FAILED", "MOVES", "SHARDS", "AWAKE ON"},
		cols: func(k kindJSON) []string {
			shards := 0
			var on []string
			for _, n := range k.Nodes {
				shards += n.Shards
				on = append(on, fmt.Sprintf("%d on %s", n.Awake, n.Node))
			}
			return []string{k.Kind, fmt.Sprint(k.Awake), fmt.Sprint(k.Starts), fmt.Sprint(k.Failed), fmt.Sprint(k.Moves), fmt.Sprint(shards), strings.Join(on, ", ")}
		}}
	if err := r.print(out, f); err != nil || f.name != "table" && f.name != "wide" {
		return err
	}
	type hot struct {
		hotJSON
		kind string
	}
	h := rows[hot]{narrow: 4, name: func(h hot) string { return h.Key }, head: []string{"BUSIEST", "MESSAGES/S", "QUEUE", "NODE"},
		cols: func(h hot) []string {
			return []string{h.kind + "/" + h.Key, perSecond(h.Rate), fmt.Sprint(h.Queue), h.Node}
		}}
	for _, k := range list {
		for _, x := range k.Hottest {
			h.list = append(h.list, hot{x, k.Kind})
		}
	}
	if len(h.list) == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(out); err != nil {
		return err
	}
	return h.print(out, f)
}

func entityGetCommand() *cobra.Command {
	var k connection
	var f format
	c := &cobra.Command{
		Use: "get KIND/KEY", Short: "Say where the entity of a key is, how it is, and why there", Args: cobra.RangeArgs(1, 2),
		Long: `Get says where the entity of a key is, how it is, and how the nodes compare as places for it. It wakes nobody. The kind ends at the first
slash; where it has a slash itself, give kind and key as two arguments.

For a kind that is saved in the database, the last line has the stored state as JSON, as does "stored" with -o json.
"banyan entity state" prints only that, in the form that "banyan entity set" reads.`,
		Example: "  banyan entity get cart/user-42 --node a@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			kind, key, err := entityArgs(args)
			if err != nil {
				return err
			}
			return k.ask(c.Context(), &f, nil, func(ctx context.Context, node banyan.Atom) error {
				i, err := place.At(node).Entity(ctx, kind, key)
				if err != nil {
					return entityError(node, err)
				}
				stored, _ := place.At(node).State(ctx, kind, key) // empty for an older build, and for a kind that is not saved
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

func printEntity(i place.EntityInfo, stored place.StoredEntity, out io.Writer, f format) error {
	nodes := candidateTable(place.Explanation{Name: i.Kind + "/" + i.Key, Token: i.Token, State: i.State, Nodes: i.Nodes})
	if f.name != "table" && f.name != "wide" {
		j := entityJSON{Kind: i.Kind, Key: i.Key, Shard: i.Shard, Node: string(i.Node), Token: fmt.Sprint(i.Token), State: i.State, PID: pidText(i.PID),
			Started: timeJSON(i.Started), Messages: i.Messages, Queue: i.Queue, Remind: timeJSON(i.Remind), Nodes: nodes.list,
			Version: stored.Version, Stored: stored.JSON, LastError: i.LastError}
		return rows[entityJSON]{list: []entityJSON{j}, name: func(e entityJSON) string { return e.Node }}.print(out, f)
	}
	lines := []string{fmt.Sprintf("%s/%s: %s", i.Kind, i.Key, i.State)}
	if i.Node != "" {
		lines = append(lines, fmt.Sprintf("in shard %d, on %s, by token %d", i.Shard, i.Node, i.Token))
	}
	if !i.PID.IsZero() {
		lines = append(lines, fmt.Sprintf("%v: %d messages since %s, of which %d wait", i.PID, i.Messages, i.Started.Format(time.RFC3339), i.Queue))
	}
	if !i.Remind.IsZero() {
		lines = append(lines, "it is reminded at "+i.Remind.Format(time.RFC3339))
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
