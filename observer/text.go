// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"cmp"
	"errors"
	"fmt"
	"html/template"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/plaintext"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// functions are what templates call. Numbers that are not known, negative ones, are a dash.
var functions = template.FuncMap{
	"clean": clean, "num": number, "rate": rate, "size": size, "wait": wait, "ago": ago, "age": age, "since": since, "recent": recent, "clock": clock, "time": timeOfDay,
	"short": short, "pid": shortPID, "isset": isSet, "plural": plural, "tone": tone, "nodetone": nodeTone, "nodestate": nodeState,
	"spark": spark, "dict": dict, "orders": orders, "actions": actionsFor, "runs": runs, "copies": copies, "percent": percent, "yes": yes, "beginning": beginning,
	"bytes": func(rate float64) string { return size(int64(rate)) }, "branchlink": branchLink, "due": due, "ms": latencyText,
	"percentile": percentileText, "isname": isName, "plainjson": ops.PlainJSON, "absence": absence,
	"runtone": runTone, "took": timeTaken, "preview": valuePreview,
}

// beginning is the first part of a text that is too long for a row, as one with a stack; "" of one that is not.
func beginning(text string) string {
	const most = 300
	line, _, more := strings.Cut(text, "\n")
	if !more && len(text) <= most {
		return ""
	}
	if r := []rune(line); len(r) > most {
		line = string(r[:most])
	}
	return line
}

// clean is users' text without characters that change how a page or a terminal shows other text.
func clean(v any) string { return plaintext.Of(fmt.Sprint(v)) }

const unknown = "-"

func number(v any) string {
	n := int64(0)
	switch x := reflect.ValueOf(v); {
	case x.CanInt():
		n = x.Int()
	case x.CanUint():
		n = int64(min(x.Uint(), 1<<62))
	}
	if n < 0 {
		return unknown
	}
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

func rate(r float64) string {
	switch {
	case r < 0:
		return unknown
	case r == 0:
		return "0"
	case r < 10:
		return strconv.FormatFloat(r, 'f', 1, 64)
	}
	return number(int64(r + 0.5))
}

func size(v any) string {
	n := float64(0)
	switch x := reflect.ValueOf(v); {
	case x.CanInt():
		n = float64(x.Int())
	case x.CanUint():
		n = float64(x.Uint())
	}
	switch {
	case n < 0:
		return unknown
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GB", n/(1<<30))
	case n >= 10<<20:
		return fmt.Sprintf("%.0f MB", n/(1<<20))
	case n >= 1<<20:
		return fmt.Sprintf("%.1f MB", n/(1<<20))
	case n >= 1<<10:
		return fmt.Sprintf("%.0f kB", n/(1<<10))
	}
	return fmt.Sprintf("%.0f B", n)
}

// wait prints how long something takes.
func wait(d time.Duration) string {
	switch {
	case d < 0:
		return unknown
	case d < 10*time.Millisecond:
		return fmt.Sprintf("%.1f ms", float64(d)/float64(time.Millisecond))
	case d < time.Second:
		return fmt.Sprintf("%d ms", d/time.Millisecond)
	}
	return age(d)
}

// age prints for how long something is so.
func age(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", max(d, 0)/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

func ago(t time.Time) string {
	if t.IsZero() {
		return unknown
	}
	return age(time.Since(t))
}

func since(t time.Time) string {
	if t.IsZero() {
		return unknown
	}
	return age(time.Since(t)) + " ago"
}

func recent(t time.Time) bool { return !t.IsZero() && time.Since(t) < time.Minute }

func clock(t time.Time) string { return t.Format(time.RFC3339Nano) }

func timeOfDay(t time.Time) string { return t.Local().Format("15:04:05") }

// shortPID is a pid without its node, which stands beside it.
func shortPID(p banyan.PID) string { return fmt.Sprintf("<%d.%d>", p.ID, p.Serial) }

// isSet is false for zero values, and for numbers that are not known.
func isSet(v any) bool {
	x := reflect.ValueOf(v)
	return x.IsValid() && !x.IsZero() && (!x.CanInt() || x.Int() > 0)
}

func plural(n any, one, more string) string {
	if fmt.Sprint(n) == "1" {
		return one
	}
	return more
}

// tone is how a word looks. The word itself says it too.
func tone(v any) string {
	switch fmt.Sprint(v) {
	case "up", "running", "link up", "cleared", string(ops.Healthy):
		return "good"
	case "draining", "suspect", "joining", "suspended", "leaving", "link down", "waiting", "moving", "WARN", string(ops.Degraded):
		return "warn"
	case "alarm", "crash", "stuck", "dead", "unreachable", "failing", notRunning, "ERROR":
		return "bad"
	}
	return ""
}

func nodeState(n ops.Node) string {
	switch {
	case n.Stopped() && n.Missing():
		return "stopped"
	case n.Stopped():
		return n.State
	case n.Missing():
		return "no answer"
	case n.Draining:
		return "draining"
	case n.Reach != "" && n.Reach != "reachable":
		return n.Reach
	}
	return cmp.Or(n.State, "up")
}

func nodeTone(n ops.Node) string {
	if n.Missing() {
		return "bad"
	}
	return tone(nodeState(n))
}

// spark draws a small chart.
func spark(values []float64) template.HTML {
	if len(values) < 2 {
		return ""
	}
	top := 1.0
	for _, v := range values {
		top = max(top, v)
	}
	var b strings.Builder
	for i, v := range values {
		fmt.Fprintf(&b, "%d,%.1f ", i*(maxHistory-1)/max(len(values)-1, maxHistory/3), 19-17*v/top)
	}
	return template.HTML(`<svg class="spark" viewBox="0 0 59 20" preserveAspectRatio="none" aria-hidden="true"><polyline points="` + strings.TrimSpace(b.String()) + `"/></svg>`)
}

// branchLink is the link to a process of a tree. A template makes a call by reflection for each value and each way to
// escape it, which for hundreds of links takes longer than to read 100,000 processes.
func branchLink(prefix string, b *branch) template.HTML {
	pid, escape := b.PID.String(), template.HTMLEscapeString
	which := "pid=" + url.QueryEscape(pid)
	if b.PID.IsZero() { // the page shows its crashes
		pid, which = "", "node="+url.QueryEscape(string(b.node))
	}
	address := prefix + "/process?" + which + "&as=" + url.QueryEscape(b.Name)
	return template.HTML(`<a href="` + escape(address) + `" title="` + escape(clean(b.Kind+" "+pid)) + `">` + escape(clean(b.Name)) + `</a>`)
}

// isName reports whether the subject of an alarm is a process's name, and neither a Go type nor a kind of entities.
func isName(on string) bool { return !strings.ContainsAny(on, "./") }

// dict hands several values to a template.
func dict(pairs ...any) (map[string]any, error) {
	m := map[string]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		k, ok := pairs[i].(string)
		if !ok {
			return nil, errors.New("a name must be text")
		}
		m[k] = pairs[i+1]
	}
	return m, nil
}

type choice struct {
	Value ops.Order
	Text  string
}

func orders() []choice {
	return []choice{{ops.ByQueue, "longest queue"}, {ops.ByGrowth, "fastest growing queue"}, {ops.ByIn, "most received"}, {ops.ByOut, "most sent"}, {ops.ByRestarts, "most restarts"},
		{ops.ByBytes, "most queued bytes"}, {ops.ByAge, "oldest"}, {ops.ByNewest, "newest"}, {ops.ByName, "name"}}
}

// yes is what the button says that does something.
func yes(do ops.Action) string {
	return map[ops.Action]string{ops.Exit: "Stop it", ops.Kill: "Kill it", ops.Suspend: "Suspend it", ops.Resume: "Resume it",
		ops.Drain: "Take it out of service", ops.Undrain: "Return it to service", move: "Move it",
		retry: "Retry it", discard: "Discard it", retryAll: "Retry them", discardAll: "Discard them",
		pauseJobs: "Pause them", resumeJobs: "Resume them", retryRun: "Retry it", cancelRun: "Cancel the run"}[do]
}

type button struct {
	Do         ops.Action
	Text, Tone string
}

func actionsFor(status string) []button {
	pause := button{ops.Suspend, "Suspend", ""}
	if status == "suspended" {
		pause = button{ops.Resume, "Resume", ""}
	}
	return []button{pause, {ops.Exit, "End", "danger"}, {ops.Kill, "Kill", "danger"}}
}

// run is a type of message that stands several times in a row.
type run struct {
	Type string
	N    int
}

func runs(list []banyan.Queued) (out []run) {
	for _, q := range list {
		if n := len(out); n > 0 && out[n-1].Type == q.Type {
			out[n-1].N++
		} else {
			out = append(out, run{q.Type, 1})
		}
	}
	return out
}

// copies is how many nodes should have a table.
func copies(n int) string {
	if n >= everywhere || n < 0 {
		return "all"
	}
	return strconv.Itoa(n)
}

// maxQuoted bounds the bytes of an error that a confirmation repeats.
const maxQuoted = 500
