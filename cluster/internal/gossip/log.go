// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/repeated"
)

// limiter allows each key once a minute. It knows a bounded number of keys.
type limiter struct {
	mu   sync.Mutex
	last map[string]time.Time
}

const maxKeys = 256

func (l *limiter) allow(key string) bool {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.last[key]; ok && now.Sub(at) < time.Minute {
		return false
	}
	if l.last == nil || len(l.last) >= maxKeys {
		l.last = map[string]time.Time{}
	}
	l.last[key] = now
	return true
}

// bridge takes memberlist's lines, "[WARN] memberlist: text", to slog. What it warns of is of no consequence, or told by
// others in better words, so all is for debugging, but for what nobody else notices. A flood of lines, which others can
// cause, is cut off, and so is what a stopped one says.
type bridge struct {
	to  *slog.Logger
	ctx context.Context // ends with Stop

	mu    sync.Mutex
	since time.Time // guarded by mu
	lines int       // since then; guarded by mu

	noPackets map[string]*repeated.Series // by member; guarded by mu
}

// A firewall, or a port that is published for TCP only, lets streams through and no packets: then members are found
// silent late, and news spread slowly.
const noPackets = "over TCP but UDP probes failed"

// tellNoPackets logs that for a member.
func (b *bridge) tellNoPackets(line string) {
	_, name, _ := strings.Cut(line, "connect to ")
	name, _, _ = strings.Cut(name, " ")
	id, ok := parseID(name)
	if !ok {
		return
	}
	b.mu.Lock()
	s := b.noPackets[id.Name]
	if s == nil {
		if b.noPackets == nil || len(b.noPackets) >= maxKeys {
			b.noPackets = map[string]*repeated.Series{}
		}
		s = &repeated.Series{}
		b.noPackets[id.Name] = s
	}
	times, say := s.Count("", time.Now())
	b.mu.Unlock()
	if say && times > 2 { // packets may be lost
		b.to.Warn("member accepts gossip connections but does not answer packets: check its CPU, and that UDP to its port is allowed", "member", id.Name, "times", times)
	}
}

const (
	maxLines   = 20
	linesEvery = 10 * time.Second
)

var levels = map[string]slog.Level{"DEBUG": slog.LevelDebug - 4, "INFO": slog.LevelDebug, "WARN": slog.LevelDebug, "ERR": slog.LevelDebug}

// Write is one line.
func (b *bridge) Write(line []byte) (int, error) {
	if b.ctx.Err() != nil {
		return len(line), nil
	}
	text := bytes.TrimSpace(line)
	if bytes.Contains(text, []byte(noPackets)) {
		b.tellNoPackets(string(text))
	}
	level := slog.LevelDebug
	if bytes.HasPrefix(text, []byte("[")) {
		if i := bytes.IndexByte(text, ']'); i > 0 {
			if l, ok := levels[string(text[1:i])]; ok {
				level = l
			}
			text = bytes.TrimSpace(text[i+1:])
		}
	}
	if !b.to.Enabled(context.Background(), level) {
		return len(line), nil
	}
	now := time.Now()
	b.mu.Lock()
	if now.Sub(b.since) > linesEvery {
		b.since, b.lines = now, 0
	}
	b.lines++
	n := b.lines
	b.mu.Unlock()
	switch {
	case n < maxLines:
		b.to.Log(context.Background(), level, string(bytes.TrimPrefix(text, []byte("memberlist: "))))
	case n == maxLines:
		b.to.Log(context.Background(), level, "further gossip log records are suppressed")
	}
	return len(line), nil
}
