// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/repeated"
	"github.com/banyan-go/banyan/internal/term"
)

// unknownMessages is how often servers got what they have no handler for, for the log.
type unknownMessages struct {
	mu sync.Mutex
	by map[string]*repeated.Series // by server and message; guarded by mu
}

// maxUnknown bounds the kinds of messages that are told apart.
const maxUnknown = 256

// notTaken logs a message that no handler of a server takes: as what it came, and its name. Most come from Erlang.
func (p *Self) notTaken(as string, message any) {
	name := messageName(message)
	key := p.kind.name + as + name
	u := &p.node.unknown
	u.mu.Lock()
	s := u.by[key]
	if s == nil {
		if u.by == nil || len(u.by) >= maxUnknown {
			u.by = map[string]*repeated.Series{}
		}
		s = &repeated.Series{}
		u.by[key] = s
	}
	times, say := s.Count("", time.Now())
	u.mu.Unlock()
	if !say {
		return
	}
	args := []any{"message", name, "kind", p.kind.name, "pid", p.pid.String(), "times", times}
	p.mu.Lock()
	if p.ext != nil && len(p.ext.names) > 0 {
		args = append([]any{"name", string(p.ext.names[0])}, args...)
	}
	p.mu.Unlock()
	logqueue.Of(p.node).Warn(as+" not understood", args...)
}

// messageName is what people call a message: its atom, the name of its struct, or of a tuple the first atom and how
// many elements follow.
func messageName(v any) string {
	switch v := v.(type) {
	case Atom:
		return string(v)
	case interface{ Get(key any) (any, bool) }:
		name, _ := v.Get(Atom("__struct__"))
		if name, ok := name.(Atom); ok {
			return "%" + string(name)
		}
	case term.Tuple:
		if len(v) == 0 {
			return "{}"
		}
		first, ok := v[0].(Atom)
		if !ok {
			first = "_"
		}
		if n := len(v) - 1; n > maxShown {
			return fmt.Sprintf("{%s and %d more}", first, n)
		}
		return "{" + string(first) + strings.Repeat(",_", len(v)-1) + "}"
	}
	return fmt.Sprintf("a %T", v)
}

// maxShown is how many elements of a tuple are shown, beside the first.
const maxShown = 8

// isTerm reports whether a message has no type of its own, as those from Erlang.
func isTerm(v any) bool {
	switch v.(type) {
	case Atom, term.Tuple:
		return true
	}
	return false
}
