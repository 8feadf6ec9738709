// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// Values are the data of a run. Only those who may read the states of entities may see them.
type Values struct {
	Input  Value        `json:"input"`
	Result Value        `json:"result,omitzero"`
	Steps  []StepValues `json:"steps"` // one for each of Run.Steps
	// Unread has the signals that no step has received yet. A run drops them when it finishes.
	Unread []Signal `json:"unread_signals"`
}

// StepValues are the data of a step. Its input is stored only for a child, a call, or a step with an undo.
type StepValues struct {
	Name   string `json:"name"`
	Input  Value  `json:"input,omitzero"`
	Result Value  `json:"result,omitzero"` // also the value of a signal
}

// Signal is a signal with its value.
type Signal struct {
	Name  string `json:"name"`
	Value Value  `json:"value"`
}

// Value is a value of the program as JSON. It is zero if there is none.
type Value struct {
	Encoded string `json:"json"`  // a string, because it may be cut off
	Bytes   int    `json:"bytes"` // of the whole JSON
}

// ValueOf returns a Value that is not cut.
func ValueOf(json []byte) Value { return Value{string(json), len(json)} }

// IsCut reports whether the end of the JSON is missing.
func (v Value) IsCut() bool { return len(v.Encoded) < v.Bytes }

const (
	maxValueBytes = 64 << 10
	maxRunBytes   = 512 << 10
)

// Cut shortens the longest values until each has at most 64 KiB, and all together 512 KiB.
func (v *Values) Cut() {
	all := []*Value{&v.Input, &v.Result}
	for i := range v.Steps {
		all = append(all, &v.Steps[i].Input, &v.Steps[i].Result)
	}
	for i := range v.Unread {
		all = append(all, &v.Unread[i].Value)
	}
	slices.SortStableFunc(all, func(a, b *Value) int { return len(a.Encoded) - len(b.Encoded) })
	left := maxRunBytes
	for i, value := range all {
		value.cutAt(min(maxValueBytes, left/(len(all)-i)))
		left -= len(value.Encoded)
	}
}

func (v *Value) cutAt(limit int) {
	if len(v.Encoded) <= limit {
		return
	}
	for limit > 0 && !utf8.RuneStart(v.Encoded[limit]) {
		limit--
	}
	v.Encoded = v.Encoded[:limit]
}

const (
	maxOneLine = 100
	// maxIndented bounds how much the indentation adds to a value.
	maxIndented = 4
)

// Text returns the value for people, indented unless it is short. The caller must still escape it. json.Indent would
// refuse a value that is cut.
func (v Value) Text() string {
	text := PlainJSON(v.Encoded)
	if len(text) <= maxOneLine {
		return text
	}
	var b strings.Builder
	depth := 0
	breakLine := func(indent int) {
		if depth <= maxIndented {
			b.WriteString("\n" + strings.Repeat("  ", max(indent, 0)))
		}
	}
	for len(text) > 0 {
		token := firstToken(text)
		text = text[len(token):]
		if token == "}" || token == "]" {
			breakLine(depth - 1)
			depth--
		}
		b.WriteString(token)
		switch token {
		case "{", "[":
			depth++
			breakLine(depth)
		case ",":
			breakLine(depth)
		case ":":
			b.WriteByte(' ')
		}
	}
	return b.String()
}

// firstToken returns a whole string, an empty array or object, or else one byte.
func firstToken(text string) string {
	if strings.HasPrefix(text, "{}") || strings.HasPrefix(text, "[]") {
		return text[:2]
	}
	if text[0] != '"' {
		return text[:1]
	}
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return text[:i+1]
		}
	}
	return text
}
