// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/index"
	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/mapreduce"
)

// verify prints the result of a finished job, and returns an error unless it is correct.
func (l *launcher) verify(ctx context.Context) error {
	if err := l.compare(ctx, l.snapshot()); err != nil {
		if changed := index.ChangedSince(l.options.Dir, l.began); changed != "" {
			return fmt.Errorf("%s changed during indexing: run the demo on files that do not change (%w)",
				filepath.Join(l.options.Dir, changed), err)
		}
		return err
	}
	l.say("equal, byte for byte")
	if l.script != nil && l.script.left() > 0 {
		return fmt.Errorf("the job finished before every node had been killed: increase --least (%d kills were left)", l.script.left())
	}
	return nil
}

func (l *launcher) compare(ctx context.Context, s status) error {
	if s.Job.Phase == mapreduce.Failed {
		return fmt.Errorf("the job failed: %s", s.Job.Error)
	}
	l.printResult(s)
	reference := filepath.Join(l.dir, "plain.index")
	if err := l.writeReference(ctx, reference); err != nil {
		return fmt.Errorf("compute the reference index: %w", err)
	}
	if err := l.exportIndex(); err != nil {
		return err
	}
	equal, difference, err := index.Equal(l.config.Job.IndexFile(), reference)
	pieces, words := s.Job.Counted.Sum(mapreduce.Pieces), s.Job.Counted.Sum(mapreduce.Words)
	switch {
	case err != nil:
		return err
	case !equal:
		return fmt.Errorf("the distributed index does NOT match the reference index: %s", difference)
	case pieces != s.Job.Pieces || words != int64(s.Job.Summary.Words):
		return fmt.Errorf("the counts of the nodes do NOT add up: %d pieces of %d, %d words of %d",
			pieces, s.Job.Pieces, words, s.Job.Summary.Words)
	}
	return nil
}

func (l *launcher) printResult(s status) {
	throttled := ""
	if l.options.Least > 0 {
		throttled = fmt.Sprintf(" (workers throttled to last %v; --least 0 runs at full speed)", l.options.Least)
	}
	var shares []string
	for _, n := range s.Nodes {
		shares = append(shares, n.Short+" "+size(n.Bytes))
	}
	l.say(fmt.Sprintf("the nodes are done after %.1f s; now the same with one goroutine\n", s.Elapsed.Seconds()))
	l.say(fmt.Sprintf("%d nodes       %s", len(s.Nodes), describe(s.Job.Summary)))
	l.say(fmt.Sprintf("              %.1f s, %d killed, %d calls rerouted%s", s.Elapsed.Seconds(), s.Kills, s.Retried, throttled))
	l.say(fmt.Sprintf("              counted by %s: %d of %d pieces, %d words",
		strings.Join(shares, ", "), s.Job.Counted.Sum(mapreduce.Pieces), s.Job.Pieces, s.Job.Counted.Sum(mapreduce.Words)))
	for _, trouble := range s.Job.Summary.Trouble {
		l.say("              unreadable: " + trouble)
	}
}

func (l *launcher) writeReference(ctx context.Context, path string) error {
	began := time.Now()
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	summary, err := index.Sequential(ctx, l.options.Dir, file)
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	l.say("one goroutine " + describe(summary))
	l.say(fmt.Sprintf("              %.1f s", time.Since(began).Seconds()))
	return nil
}

func (l *launcher) exportIndex() error {
	if l.options.Index == "" {
		return nil
	}
	data, err := os.ReadFile(l.config.Job.IndexFile())
	if err != nil {
		return err
	}
	l.say("index         " + l.options.Index)
	return os.WriteFile(l.options.Index, data, 0o644)
}

func describe(s index.Summary) string {
	text := fmt.Sprintf("%d files", s.Files)
	if s.Skipped > 0 {
		text += fmt.Sprintf(", %d of them binary or too large", s.Skipped)
	}
	if s.Unreadable > 0 {
		text += fmt.Sprintf(", %d of them UNREADABLE", s.Unreadable)
	}
	if s.Problems > 0 {
		text += fmt.Sprintf(", %d directories UNREADABLE", s.Problems)
	}
	return fmt.Sprintf("%s; %d words, %d different; index of %s, sha256 %.16s", text, s.Words, s.Distinct, size(s.Bytes), s.Digest)
}
