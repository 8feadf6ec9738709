// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/wholefile"
	"github.com/banyan-go/banyan/place"
)

func entityExportCommand() *cobra.Command {
	var k connection
	var prefix string
	var snapshot bool
	c := &cobra.Command{
		Use: "export KIND [FILE|-]", Short: "Write the states of a kind as JSON Lines", Args: cobra.RangeArgs(1, 2),
		Long: `Export writes one line {"key":KEY,"state":STATE} for each stored entity of a kind, in key order, to FILE or standard
output. It starts no entity. Progress goes to standard error. FILE is replaced only after all keys have been read.

By default each state is read at a different time, and keys that are deleted meanwhile are skipped. An export contains
no reminders, outbox or logs. For a consistent copy of everything, use "banyan db backup".

A state that cannot be exported exactly, for example one with fields that the node's build does not know, is written as
far as possible and reported. FILE is still replaced, and the exit code is 1.

With --snapshot, all states are from one moment, in no particular order. The export fails if the output blocks for 10
seconds, and is not retried once it has begun. After a failure, FILE is unchanged, and standard output ends with a line
that is not JSON. The line of a state that is not exact has a member "warning".`,
		Example: "  banyan entity export cart carts.jsonl --node a@127.0.0.1",
		RunE: func(c *cobra.Command, args []string) error {
			if snapshot && prefix != "" {
				return usage("--snapshot exports the whole kind: omit --prefix")
			}
			return k.withKind(c, args[0], func(ctx context.Context, client *kindClient) error {
				path := fileArg(args, 1)
				if snapshot {
					return exportSnapshot(ctx, c, client, path)
				}
				x := exporter{client: client}
				if err := writeOutput(c, path, func(w io.Writer) error { return x.run(ctx, prefix, w) }); err != nil {
					return err
				}
				client.log.print(fmt.Sprintf("exported %d", x.exported))
				return lossyExport(x.lossy, x.exported)
			})
		},
	}
	k.requestFlags(c)
	c.Flags().StringVar(&prefix, "prefix", "", "only keys that start with this text")
	c.Flags().BoolVar(&snapshot, "snapshot", false, "read all states as of one moment, in no particular order")
	return strict(c)
}

func lossyExport(lossy, all int) error {
	if lossy == 0 {
		return nil
	}
	return fmt.Errorf("the export is lossy: %d of %d states cannot be imported exactly; see the warnings", lossy, all)
}

// writeOutput writes to standard output for "-", and otherwise replaces a file if fill succeeds.
func writeOutput(c *cobra.Command, path string, fill func(io.Writer) error) error {
	if path == "-" {
		return fill(jsonOutput(c.OutOrStdout()))
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a rename would replace a device or a pipe
		return fmt.Errorf(`%s is not a regular file: give the name of a file, or "-" for standard output`, path)
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		target = path
	}
	if err := wholefile.Write(target, fill); err != nil {
		return fmt.Errorf("%s was not written: %w", path, err)
	}
	return nil
}

type exporter struct {
	client          *kindClient
	exported, lossy int
}

func (x *exporter) run(ctx context.Context, prefix string, w io.Writer) error {
	type result struct {
		entity place.StoredEntity
		err    error
	}
	return pipeline[string, result]{
		work: func(ctx context.Context, key string) (r result) {
			r.err = x.client.request(ctx, func(ctx context.Context, at ops.Place) (err error) {
				r.entity, err = at.State(context.WithValue(ctx, ops.Exporting{}, true), x.client.kind, key)
				return err
			})
			return r
		},
		finish: func(key string, r result) error {
			if r.err == nil {
				r.err = x.write(w, key, r.entity)
			}
			if r.err != nil {
				return fmt.Errorf("export key %q: %w", key, r.err)
			}
			return nil
		},
	}.run(ctx, x.client.keys(ctx, prefix, 0))
}

func (x *exporter) write(w io.Writer, key string, e place.StoredEntity) error {
	if e.Version == "" { // deleted since it was listed
		return nil
	}
	line, err := formatEntityLine(key, e.JSON)
	if err != nil {
		return err
	}
	if e.Problem == "" && len(line) > maxStateText {
		e.Problem = fmt.Sprintf("its line is longer than the %d MiB that import accepts", maxStateText>>20)
	}
	if e.Problem != "" {
		x.lossy++
		x.client.log.print(problemWarning(x.client.kind, key, e.Problem))
	}
	if _, err := w.Write(line); err != nil {
		return err
	}
	x.exported++
	x.client.log.periodic(fmt.Sprintf("exported %d so far", x.exported))
	return nil
}
