// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/banyan-go/banyan/internal/ops"
)

// entityPage describes one entity.
type entityPage struct {
	ops.EntityInfo

	NotSaved  string // why the kind has no stored state
	ReadError string // why the stored state could not be read
	Stored    bool
	Changed   time.Time
	Reminders []ops.Scheduled
	Outbox    []ops.Scheduled
	Logs      []entityLog
	LogsError string // why the names of the logs could not be read

	// Redacted is set for roles below Operator. Payloads, the contents of log entries and the fields below are then
	// empty. That includes the version: it is a hash, from which a small state can be guessed.
	Redacted   bool
	Version    string
	State      string // indented JSON, up to maxStateBytes
	StateCut   bool
	StateBytes int // of the whole state, without indentation
	Problem    string
}

const maxStateBytes = 64 << 10

// OutboxCut reports whether the entity may have more posts and jobs than are listed.
func (v entityPage) OutboxCut() bool { return len(v.Outbox) >= ops.MaxOutbox }

func loadEntity(ctx context.Context, o *Observer, q url.Values, who visitor) (any, error) {
	v := entityPage{Redacted: who.role < Operator}
	v.Kind, v.Key = q.Get("kind"), q.Get("key")
	if v.Key == "" || len(v.Key) > ops.MaxEntityKey || !utf8.ValidString(v.Key) {
		return nil, trouble{What: "Invalid key", Link: "entities", Text: "See all kinds",
			Why: fmt.Sprintf("A key has 1 to %d bytes of UTF-8.", ops.MaxEntityKey)}
	}
	at, err := o.place().Declaring(ctx, v.Kind)
	if err != nil {
		return nil, kindError(v.Kind, err)
	}
	v.EntityInfo, err = at.Entity(ctx, v.Kind, v.Key)
	if err != nil {
		return nil, err
	}
	switch s, err := at.Get(ctx, v.Kind, v.Key); {
	case errors.Is(err, ops.ErrNotReadable):
		v.NotSaved = err.Error()
	case err != nil:
		v.ReadError = reason(err)
	default:
		v.setStored(s)
		v.loadLogs(ctx, at, q)
	}
	return v, nil
}

func (v *entityPage) setStored(s ops.StoredEntity) {
	v.Stored = s.Version != ""
	v.Changed = s.Changed
	v.Reminders = s.Reminders
	v.Outbox = s.Outbox
	if !v.Redacted {
		v.Version, v.StateBytes, v.Problem = s.Version, len(s.JSON), s.Problem
		v.State, v.StateCut = indentState([]byte(ops.PlainJSON(string(s.JSON))))
		return
	}
	for _, list := range [][]ops.Scheduled{v.Reminders, v.Outbox} {
		for i := range list {
			list[i].JSON = ""
		}
	}
}

// indentState returns up to maxStateBytes of the indented JSON.
func indentState(state []byte) (text string, cut bool) {
	var b bytes.Buffer
	if json.Indent(&b, state, "", "  ") == nil {
		state = b.Bytes()
	}
	if len(state) <= maxStateBytes {
		return string(state), false
	}
	return strings.ToValidUTF8(string(state[:maxStateBytes]), ""), true
}

// due formats when a reminder, post or job is due.
func due(t time.Time) string {
	switch left := time.Until(t); {
	case t.IsZero() || left.Abs() < time.Second:
		return "now"
	case left < 0:
		return since(t)
	case left < time.Hour:
		return "in " + age(left)
	case left < 48*time.Hour: // age rounds down, which would turn 1 h 59 min into 1 h
		return "in " + age(left.Round(time.Hour))
	default:
		return "in " + age(left.Round(24*time.Hour))
	}
}
