// SPDX-License-Identifier: Apache-2.0

package warnings

import (
	"log/slog"
	"strings"
	"sync"

	"github.com/banyan-go/banyan"
)

// Log is safe for concurrent use.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

// Option makes a node log to l.
func (l *Log) Option() banyan.Option {
	return banyan.WithLogger(slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelWarn})))
}

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
