// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	maxLog    = 4 << 20 // bytes of a log, and of a line
	maxUnread = 4096    // lines that wait for Line; further ones are only logged
)

// Send writes a line to standard input.
func (p *Process) Send(line string) error {
	_, err := io.WriteString(p.input, line+"\n")
	return p.explain(err)
}

// Line returns the next line of standard output. It fails after limit, or if the process has exited.
func (p *Process) Line(limit time.Duration) (string, error) { return p.Expect("", limit) }

// Expect is like Line, but skips to a line with the prefix, and returns the rest of it.
func (p *Process) Expect(prefix string, limit time.Duration) (string, error) {
	for late := time.After(limit); ; {
		select {
		case line, ok := <-p.lines:
			if !ok {
				return "", p.explain(fmt.Errorf("exited before a line %q: %v", prefix+"...", p.State()))
			}
			if rest, ok := strings.CutPrefix(line, prefix); ok {
				return rest, nil
			}
		case <-late:
			return "", p.explain(fmt.Errorf("no line %q within %v", prefix+"...", limit))
		}
	}
}

// Log returns the last 4 MiB of standard output and standard error.
func (p *Process) Log() string {
	p.log.mu.Lock()
	defer p.log.mu.Unlock()
	return string(p.log.text)
}

// tail returns the last n lines of the log under a heading, or "" if the log is empty.
func (p *Process) tail(n int) string {
	lines := slices.Collect(strings.Lines(strings.TrimSpace(p.Log())))
	if len(lines) == 0 {
		return ""
	}
	return fmt.Sprintf("\nlog of %s:\n\t%s", p.Command.Name, strings.Join(lines[max(len(lines)-n, 0):], "\t"))
}

func (p *Process) printed(line string) {
	if p.Command.Consume != nil && p.Command.Consume(line) {
		return
	}
	p.log.add(line)
	select {
	case p.lines <- line:
	default:
	}
}

type boundedLog struct {
	mu   sync.Mutex
	text []byte
	copy io.Writer
}

func (l *boundedLog) add(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = fmt.Appendln(l.text, line)
	l.text = l.text[max(len(l.text)-maxLog, 0):]
	fmt.Fprintln(l.copy, line)
}

// lineWriter splits a stream into lines.
type lineWriter struct {
	emit    func(line string)
	partial []byte
}

func (w *lineWriter) Write(b []byte) (int, error) {
	for part := range bytes.Lines(b) {
		w.partial = append(w.partial, part...)
		if part[len(part)-1] == '\n' || len(w.partial) >= maxLog {
			w.flush()
		}
	}
	return len(b), nil
}

func (w *lineWriter) flush() {
	if len(w.partial) > 0 {
		w.emit(strings.TrimRight(string(w.partial), "\r\n"))
		w.partial = w.partial[:0]
	}
}
