// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/clip"
	"github.com/banyan-go/banyan/internal/coldsort"
	"github.com/banyan-go/banyan/internal/guard"
)

// The bounds of a state's text.
const (
	maxText   = 32 << 10
	maxInLine = 80
	maxDeep   = 12
)

// Text formats a state from [banyan.Inspect] for display, with one line for each field, and short lists and maps on a
// single line. The result is truncated after 32 KiB.
func Text(state any) string {
	p := printer{}
	p.value(state, 0)
	s := p.b.String()
	if len(s) > maxText {
		s = clip.Prefix(s, maxText) + "\n... truncated"
	}
	return s
}

// The bounds of what a program has named or said. Each atom fits into maxName.
const (
	maxName     = 1 << 10
	maxSentence = 4 << 10
	maxStack    = 16 << 10
)

// sendable is a name as an atom can be on the wire. One that cannot would cost the whole answer.
func sendable(name banyan.Atom) banyan.Atom {
	letters := []rune(clip.Prefix(string(name), maxName)) // what is no UTF-8 is replaced
	return banyan.Atom(letters[:min(len(letters), 255)])
}

type printer struct{ b strings.Builder }

type entry struct{ key, value any }

func (p *printer) value(v any, deep int) {
	if p.b.Len() > maxText {
		return
	}
	switch v := v.(type) {
	case nil:
		p.b.WriteString("nil")
	case string:
		p.b.WriteString(strconv.Quote(v))
	case []byte:
		if utf8.Valid(v) {
			p.b.WriteString(strconv.Quote(string(v)))
		} else {
			fmt.Fprintf(&p.b, "%d bytes %x", len(v), v[:min(len(v), 32)])
		}
	case banyan.Atom:
		p.b.WriteString(strings.ToValidUTF8(string(v), "?"))
	case etf.Map:
		list := make([]entry, len(v))
		for i, pair := range v {
			list[i] = entry{pair.Key, pair.Value}
		}
		p.entries(list, deep)
	case fmt.Stringer:
		if e := guard.Call(func() { p.b.WriteString(v.String()) }); e != nil {
			fmt.Fprintf(&p.b, "(String of %T panics: %s)", v, e.Value)
		}
	default:
		p.other(reflect.ValueOf(v), deep)
	}
}

// other prints lists and maps, whatever their types.
func (p *printer) other(v reflect.Value, deep int) {
	switch v.Kind() {
	case reflect.Map:
		var list []entry
		for it := v.MapRange(); it.Next(); {
			list = append(list, entry{it.Key().Interface(), it.Value().Interface()})
		}
		coldsort.Sort(list, func(a, b entry) int { return strings.Compare(fmt.Sprint(a.key), fmt.Sprint(b.key)) })
		p.entries(list, deep)
	case reflect.Slice, reflect.Array:
		p.items("[", "]", v.Len(), deep, func(p *printer, i int) { p.value(v.Index(i).Interface(), deep+1) })
	default:
		fmt.Fprintf(&p.b, "%v", v.Interface())
	}
}

func (p *printer) entries(list []entry, deep int) {
	p.items("{", "}", len(list), deep, func(p *printer, i int) {
		p.value(list[i].key, deep+1)
		p.b.WriteString(": ")
		p.value(list[i].value, deep+1)
	})
}

// items prints parts in one line if they fit, else each in its own.
func (p *printer) items(open, end string, n, deep int, item func(*printer, int)) {
	if deep > maxDeep {
		p.b.WriteString("...")
		return
	}
	parts, size := make([]string, 0, min(n, maxText)), 0
	for i := 0; i < n && size < maxText; i++ {
		var q printer
		item(&q, i)
		parts = append(parts, q.b.String())
		size += q.b.Len() + 2
	}
	if line := strings.Join(parts, ", "); len(line) <= maxInLine && !strings.Contains(line, "\n") && (deep > 0 || open != "{") {
		p.b.WriteString(open + line + end)
		return
	}
	indent := "\n" + strings.Repeat("  ", deep)
	p.b.WriteString(open)
	for _, s := range parts {
		p.b.WriteString(indent + "  " + s)
	}
	p.b.WriteString(indent + end)
}
