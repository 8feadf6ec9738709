// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/place"
)

// maxRejectedLines stops the import of a file that is meant for another kind.
const maxRejectedLines = 100

func entityImportCommand() *cobra.Command {
	var k connection
	var overwrite bool
	c := &cobra.Command{
		Use: "import KIND [FILE|-]", Short: "Create entities from JSON Lines", Args: cobra.RangeArgs(1, 2),
		Long: `Import reads lines {"key":KEY,"state":STATE} from FILE or standard input, as "banyan entity export" writes them, and
creates the entities. A key that already has the same state counts as imported, so you can repeat an interrupted import.
A key that has another state is a conflict, and is replaced only with --overwrite.

Each line is committed separately. Conflicts and invalid lines are reported with their line numbers and skipped, and the
exit code is then 1. The import stops after 100 rejected lines, not counting conflicts. A repeated key is rejected if it
is among the previous 500,000. Temporary errors are retried, on the other nodes too if --node lists several.

The input is UTF-8, or UTF-16 with a byte order mark. Blank lines are ignored. A line can have up to 64 MiB.`,
		Example: "  banyan entity import cart carts.jsonl --node a@10.0.0.1,b@10.0.0.2",
		RunE: func(c *cobra.Command, args []string) error {
			return k.withKind(c, args[0], func(ctx context.Context, client *kindClient) error {
				in, name, err := openText(c, fileArg(args, 1))
				if err != nil {
					return err
				}
				defer in.Close()
				if err := client.check(ctx); err != nil {
					return err
				}
				x := importer{client: client, name: name}
				if overwrite {
					x.expected = place.AnyVersion
				}
				return x.run(ctx, in, c.OutOrStdout())
			})
		},
	}
	k.requestFlags(c)
	c.Flags().BoolVar(&overwrite, "overwrite", false, "replace existing states that differ from the input")
	return strict(c)
}

type importer struct {
	client   *kindClient
	name     string // of the input
	expected string // the version for Remote.Set

	imported, conflicts, rejected int
}

func (x *importer) run(ctx context.Context, in io.Reader, out io.Writer) error {
	size := func(l entityLine) int { return len(l.state) }
	err := pipeline[entityLine, error]{size, x.set, x.finish}.run(ctx, readEntityLines(in))
	_, printErr := fmt.Fprintln(out, x.summary())
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", x.name, err)
	case x.rejected > 0:
		return fmt.Errorf("%s was not fully imported: fix the reported lines and repeat the command", x.name)
	case x.conflicts > 0:
		return fmt.Errorf("%s was not fully imported: use --overwrite to replace the existing states", x.name)
	case x.imported == 0:
		x.client.log.print(fmt.Sprintf("warning: %s is empty", x.name))
	}
	return printErr
}

func (x *importer) set(ctx context.Context, l entityLine) error {
	if l.err != nil {
		return l.err
	}
	return x.client.replace(ctx, func(ctx context.Context, at place.Remote) error {
		_, err := at.Set(ctx, x.client.kind, l.key, l.state, x.expected)
		return err
	})
}

func (x *importer) finish(l entityLine, err error) error {
	report := func(message string) { x.client.log.print(fmt.Sprintf("%s: line %d: %s", x.name, l.number, message)) }
	switch {
	case err == nil:
		x.imported++
	case l.err != nil:
		x.rejected++
		report(err.Error())
	case errors.Is(err, place.ErrChanged):
		x.conflicts++
		report(fmt.Sprintf("key %q exists with another state", l.key))
	case errors.Is(err, place.ErrProtected):
		return fmt.Errorf("line %d: %w", l.number, err)
	case errors.Is(err, errInterrupted) || exitCode(err) != exitFailed:
		return fmt.Errorf("line %d: %w; repeat the command to continue", l.number, err)
	default:
		x.rejected++
		report(fmt.Sprintf("key %.200q: %v", l.key, cause(err)))
	}
	if x.rejected == maxRejectedLines {
		return fmt.Errorf("line %d: stopped after %d rejected lines: check that the file is an export of kind %q",
			l.number, x.rejected, x.client.kind)
	}
	x.client.log.periodic(x.summary() + " so far")
	return nil
}

func (x *importer) summary() string {
	return fmt.Sprintf("imported %d, conflicts %d, rejected %d", x.imported, x.conflicts, x.rejected)
}
