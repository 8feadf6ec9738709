// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"unicode"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
)

// errUnusableState means that the check completed and found problems.
var errUnusableState = errors.New("this build cannot use all of the stored state")

// shorterThanAnyBackup is a size in bytes between that of a backup's header and that of a backup without tables.
const shorterThanAnyBackup = 32

// checkFunc checks the states in d against the declarations, reports each finding, and returns the number of states
// that it checked. An error means that the check did not complete.
type checkFunc func(ctx context.Context, d *db.DB, placed []place.Placed, report func(placehook.Finding)) (int, error)

// checkState implements -check-state. It restores a backup into a temporary database, checks its states against the
// declarations, and writes the findings and a summary to out. It starts no node.
func (p *parts) checkState(ctx context.Context, source backupset.Source, out io.Writer) (err error) {
	check := p.check
	if check == nil {
		check = placeHooks.CheckStates
	}

	// From here on a signal must not kill the program, or a copy of the data would stay on disk.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if len(p.signals) > 0 { // an empty list would mean all signals
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, p.signals...)
		defer stop()
	}
	brokenPipe := make(chan os.Signal, 1)
	signal.Notify(brokenPipe, syscall.SIGPIPE) // with "| head", a write returns an error instead
	defer signal.Stop(brokenPipe)

	r := &stateReport{out: out, abort: cancel}
	var checked int
	f, _, err := source.Open(ctx)
	if err == nil {
		defer f.Close()
		err = withRestored(ctx, f, func(d *db.DB) (err error) {
			checked, err = check(ctx, d, p.placed, r.add)
			return err
		})
	}
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", context.Cause(ctx))
	}
	if err != nil {
		return err
	}
	return r.summarize(checked)
}

// withRestored calls f with a single-node database that has the tables of a backup. The database is on disk, so the
// backup need not fit into memory, and is removed before withRestored returns.
func withRestored(ctx context.Context, backup io.Reader, f func(*db.DB) error) (err error) {
	in := bufio.NewReader(backup)
	switch head, err := in.Peek(shorterThanAnyBackup); {
	case errors.Is(err, io.EOF) && len(head) == 0:
		return fmt.Errorf("%w: the file is empty", db.ErrBackup)
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%w: the file has only %s", db.ErrBackup, plural(len(head), "byte"))
	case err != nil:
		return err
	}
	dir, err := os.MkdirTemp("", "banyan-check-state-")
	if err != nil {
		return fmt.Errorf("create a temporary database: %w: set TMPDIR to a writable directory", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	d, err := db.Open(dir)
	if err != nil {
		return fmt.Errorf("create a temporary database: %w", err)
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	if err := d.Restore(ctx, in); err != nil {
		return err
	}
	return f(d)
}

// stateReport prints findings as they arrive, and counts them.
type stateReport struct {
	out   io.Writer
	abort func(error) // stops the check when out fails

	mu                 sync.Mutex
	problems, warnings int
}

// add prints a finding as one line. It is safe for concurrent use.
func (r *stateReport) add(f placehook.Finding) {
	line := quoteUnusual(f.Name)
	if !f.Whole {
		line += "/" + quoteUnusual(f.Key)
	}
	line += ": " + oneLine(fmt.Sprint(f.Err))
	r.mu.Lock()
	defer r.mu.Unlock()
	if f.Warning {
		line = "warning: " + line
		r.warnings++
	} else {
		r.problems++
	}
	if _, err := fmt.Fprintln(r.out, line); err != nil {
		r.abort(err)
	}
}

// summarize prints the last line, and returns errUnusableState if there were problems.
func (r *stateReport) summarize(checked int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := fmt.Fprintf(r.out, "checked %s: %s, %s\n",
		plural(checked, "state"), plural(r.problems, "problem"), plural(r.warnings, "warning"))
	if r.problems > 0 {
		return errUnusableState
	}
	return err
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}

// quoteUnusual returns s as a Go string literal, unless it has only letters, digits and punctuation common in keys.
func quoteUnusual(s string) string {
	unusual := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.@+=:/", r)
	}
	if s == "" || strings.ContainsFunc(s, unusual) {
		return strconv.Quote(s)
	}
	return s
}

// oneLine joins the lines of an error and escapes control characters, which may come from stored data.
func oneLine(s string) string {
	var b strings.Builder
	for _, r := range strings.TrimSpace(s) {
		switch {
		case r == '\n':
			b.WriteString("; ")
		case unicode.IsPrint(r):
			b.WriteRune(r)
		default:
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}
