// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
)

// failedExportLine ends a failed export on standard output. It is not JSON, so that the next program in a pipeline
// fails too.
const failedExportLine = "banyan: the export failed and is incomplete\n"

// exportSnapshot runs "entity export --snapshot".
func exportSnapshot(ctx context.Context, c *cobra.Command, client *kindClient, path string) error {
	lines := &lineWriter{log: client.log}
	err := writeOutput(c, path, func(w io.Writer) error {
		lines.w = w
		var broken error
		err := client.request(ctx, func(_ context.Context, at ops.Place) error {
			err := at.Export(ctx, client.kind, lines) // it has its own timeout for each piece
			if err != nil && lines.begun {            // a retry would repeat lines, from a different snapshot
				broken = err
				return nil
			}
			return err
		})
		if broken != nil && ctx.Err() != nil {
			err = errInterrupted
		} else if broken != nil {
			err = fmt.Errorf("the export failed after %d states: %w", lines.count, cause(broken))
		}
		if err != nil && path == "-" {
			_, _ = io.WriteString(w, failedExportLine) // err is the one to report
		}
		return err
	})
	if err != nil {
		return err
	}
	client.log.print(fmt.Sprintf("exported %d", lines.count))
	return lossyExport(lines.lossy, lines.count)
}

// lineWriter passes on whole lines, and counts them. The pieces of an export can end within a character.
type lineWriter struct {
	w       io.Writer
	log     *progressLog
	begun   bool
	count   int
	lossy   int
	partial []byte
}

func (l *lineWriter) Write(piece []byte) (int, error) {
	l.begun = true
	end := bytes.LastIndexByte(piece, '\n') + 1
	if end > 0 {
		whole := append(l.partial, piece[:end]...)
		if _, err := l.w.Write(whole); err != nil {
			return 0, err
		}
		for line := range bytes.Lines(whole) {
			if bytes.HasPrefix(line, []byte(`{"warning":`)) {
				l.lossy++
			}
		}
		l.partial = l.partial[:0]
		l.count += bytes.Count(piece, []byte{'\n'})
		l.log.periodic(fmt.Sprintf("exported %d so far", l.count))
	}
	l.partial = append(l.partial, piece[end:]...)
	return len(piece), nil
}
