// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/banyan-go/banyan/cmd/banyan/internal/demo/mapreduce"
)

const barWidth = 24

// screen writes lines, and on a terminal a progress bar below them.
type screen struct {
	w        io.Writer
	terminal bool
	hasBar   bool      // the current line has the bar
	lastLine time.Time // when a line was written in place of the bar
}

func (s *screen) say(line string) {
	s.clear()
	fmt.Fprintln(s.w, line)
}

func (s *screen) clear() {
	if s.hasBar {
		fmt.Fprint(s.w, "\r\x1b[K")
		s.hasBar = false
	}
}

func (s *screen) progress(st status, now time.Time) {
	switch {
	case s.terminal:
		filled := min(int(st.Percent()*barWidth/100), barWidth) // files can change during the job
		s.clear()
		fmt.Fprintf(s.w, "[%s%s] %s", strings.Repeat("#", filled), strings.Repeat(".", barWidth-filled), progressLine(st))
		s.hasBar = true
	case now.Sub(s.lastLine) >= time.Second:
		s.lastLine = now
		s.say(progressLine(st))
	}
}

func progressLine(s status) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%5.1f%% %s/%s", s.Percent(), size(s.Job.Counted.Sum(mapreduce.Bytes)), size(s.Job.Bytes))
	for _, n := range s.Nodes {
		switch {
		case n.Coordinator:
			fmt.Fprintf(&b, "  %s* %.1f", n.Short, n.Rate)
		case n.Up:
			fmt.Fprintf(&b, "  %s %.1f", n.Short, n.Rate)
		default:
			fmt.Fprintf(&b, "  %s down", n.Short)
		}
	}
	fmt.Fprintf(&b, " MB/s  %s", s.Job.Phase)
	return b.String()
}

// readCommands runs the lines of Options.In. A read cannot be canceled, so it may outlive the run.
func (l *launcher) readCommands() {
	l.say(fmt.Sprintf("keys          1 to %d, or kill a to kill %s: kill -9 that node; +: one more node; q: quit; each with Enter",
		l.options.Nodes, short(l.options.Nodes-1)))
	lines := bufio.NewScanner(l.options.In)
	for lines.Scan() && l.running.Err() == nil {
		if err := l.command(lines.Text()); err != nil {
			l.say(fmt.Sprintf("%q: %v", lines.Text(), err))
		}
	}
}

func (l *launcher) command(line string) (err error) {
	word := strings.ToLower(strings.TrimSpace(line))
	if rest, ok := strings.CutPrefix(word, "kill"); ok {
		word = strings.TrimPrefix(strings.TrimSpace(rest), "-9")
	}
	switch word {
	case "":
	case "q", "quit":
		l.stop(ErrInterrupted)
	case "+", "add":
		_, err = l.add("hand")
	default:
		err = l.kill(nodeNumber(word), "hand")
	}
	return err
}

// nodeNumber returns 0 for "1", "a" or "a@127.0.0.1", and so on, or -1 for other text.
func nodeNumber(s string) int {
	s, _, _ = strings.Cut(strings.ToLower(strings.TrimSpace(s)), "@")
	if len(s) != 1 {
		return -1
	}
	return max(strings.Index("123456789", s), strings.Index("abcdefghi", s))
}
