// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
)

// top is what "banyan top" shows, and what keys do to it. It knows no terminal, no clock and no network.
type top struct {
	picture
	query         ops.ProcessQuery
	width, height int
	at            int         // the row that is chosen
	paused        bool        // the picture is not refreshed
	typing        bool        // of the filter
	killing       bool        // a yes is waited for
	victim        ops.Process // of that yes: rows may move meanwhile
	detail        []string
	from          int // the first line of it that is shown
	said          string
	printed       bool // once, where nobody can press a key
	now           func() time.Time
}

// deed is what a key asks for that needs the cluster.
type deed uint8

const (
	doNothing deed = iota
	doQuit
	doKill
	doDetail
)

func newTop(now func() time.Time) *top {
	return &top{query: ops.ProcessQuery{Sort: ops.ByQueue, Most: 200}, width: 80, height: 24, now: now}
}

// see takes a new picture. The same process stays chosen.
func (t *top) see(p picture) {
	was := t.chosen().PID
	t.picture = p
	if i := slices.IndexFunc(p.list.Rows, func(r ops.Process) bool { return r.PID == was }); i >= 0 && t.at > 0 {
		t.at = i
	}
	t.at = max(min(t.at, len(p.list.Rows)-1), 0)
}

func (t *top) chosen() ops.Process {
	if t.at < len(t.list.Rows) {
		return t.list.Rows[t.at]
	}
	return ops.Process{}
}

// show has the details of a process take the screen.
func (t *top) show(d ops.Detail, err error) {
	t.detail = nil
	if err != nil {
		t.said = err.Error()
		return
	}
	for _, l := range detailLines(d, t.now()) {
		t.detail = append(t.detail, fmt.Sprintf("%-18s %s", l[0], l[1]))
	}
	t.detail, t.from = append(append(t.detail, ""), strings.Split(d.State+d.NoState, "\n")...), 0
}

func (t *top) press(key string) deed {
	t.said = ""
	switch {
	case key == "ctrl+c":
		return doQuit
	case t.typing:
		t.write(key)
	case t.killing:
		t.killing = false
		if key == "y" {
			return doKill
		}
	case t.detail != nil:
		room := max(t.height-1, 1)
		if to, moves := moved(key, t.from, room, len(t.detail)-room); moves && len(t.detail) > room {
			t.from = to
			return doNothing
		}
		t.detail = nil
	default:
		return t.command(key)
	}
	return doNothing
}

// moved is where a key leads from a line, of which the last is given: up, down, a page, the beginning or the end.
func moved(key string, at, page, last int) (to int, moves bool) {
	switch key {
	case "up":
		at--
	case "down":
		at++
	case "pgup":
		at -= page
	case "pgdown":
		at += page
	case "home":
		at = 0
	case "end":
		at = last
	default:
		return at, false
	}
	return max(min(at, last), 0), true
}

// write changes the filter.
func (t *top) write(key string) {
	switch {
	case key == "enter" || key == "esc":
		t.typing = false
		if key == "esc" {
			t.query.Filter = ""
		}
	case key == "backspace":
		_, n := utf8.DecodeLastRuneInString(t.query.Filter)
		t.query.Filter = t.query.Filter[:len(t.query.Filter)-n]
	case key == "space":
		t.query.Filter += " "
	case utf8.RuneCountInString(key) == 1:
		t.query.Filter += key
	}
}

func (t *top) command(key string) deed {
	if to, moves := moved(key, t.at, max(t.height/2, 1), len(t.list.Rows)-1); moves {
		t.at = to
		return doNothing
	}
	switch key {
	case "esc":
		if t.query.Filter == "" {
			return doQuit
		}
		t.query.Filter = ""
	case "q", "f10":
		return doQuit
	case "enter":
		if len(t.list.Rows) > 0 {
			return doDetail
		}
	case "k", "f9":
		t.killing, t.victim = len(t.list.Rows) > 0, t.chosen()
	case "p", "Z":
		t.paused = !t.paused
	case "/", "\\", "f3", "f4":
		t.typing = true
	case "s", ">", "f6":
		i := slices.Index(ops.Orders, t.query.Sort)
		t.query.Sort = ops.Orders[(i+1)%len(ops.Orders)]
	case "n":
		t.nextNode()
	}
	return doNothing
}

// nextNode goes from all nodes to the first, and so on.
func (t *top) nextNode() {
	names := []banyan.Atom{""}
	for _, n := range t.nodes {
		names = append(names, n.Name)
	}
	t.query.Node = names[(slices.Index(names, t.query.Node)+1)%len(names)]
}

// besideNames is how many columns a row needs for its figures, its status and the beginning of its type.
const besideNames = 58

// text is the screen.
func (t *top) text() string {
	var lines []string
	add := func(format string, args ...any) {
		lines = append(lines, fit(strings.TrimRight(fmt.Sprintf(format, args...), " "), t.width))
	}
	if t.detail != nil {
		room := max(t.height-1, 1)
		for _, l := range t.detail[t.from:min(t.from+room, len(t.detail))] {
			add("%s", l)
		}
		end := "any key: back"
		if len(t.detail) > room {
			end = fmt.Sprintf("lines %d to %d of %d  arrows and page keys: scroll  any other key: back", t.from+1, t.from+len(lines), len(t.detail))
		}
		return strings.Join(append(lines, fit(end, t.width)), "\n") + "\n"
	}
	if t.err != nil {
		add("no answer: %v", cause(t.err))
	}
	t.nodeLines(add, max(t.height/2, 5)-len(lines))
	add("")
	where := "all nodes"
	if t.query.Node != "" {
		where = string(t.query.Node)
	}
	head := fmt.Sprintf("%s of %s, by %s", several(t.list.Matching, "process", "processes"), where, t.query.Sort)
	if t.query.Filter != "" || t.typing {
		head += ", with /" + t.query.Filter + map[bool]string{true: "_"}[t.typing]
	}
	if t.paused {
		head += ", paused"
	}
	if !t.taken.IsZero() { // a picture stands while the asked node hangs
		head += ", at " + t.taken.Local().Format(time.TimeOnly)
	}
	for _, f := range t.list.Silent {
		head += ", without " + string(f.Node)
	}
	if t.err != nil {
		head = "process list unavailable"
	}
	add("%s", head)
	wide := 12 // what matters stands within 80 columns; where there are more, nodes have their whole names
	for _, n := range t.nodes {
		wide = max(wide, min(len(n.Name), t.width-80))
	}
	long := 22 // and then processes, whose names often differ at the end only
	for _, p := range t.list.Rows {
		long = max(long, min(utf8.RuneCountInString(printable(p.Name)), t.width-wide-besideNames))
	}
	row := "%s %-" + strconv.Itoa(long) + "s %-" + strconv.Itoa(wide) + "s %7s %8s %5s %8s %-9s %s"
	figure, of := t.figure()
	kind := func(text string) string {
		if t.width < 100 {
			return ""
		}
		return text
	}
	add(row, " ", "NAME", "NODE", "QUEUE", figure, "AGE", "RESTARTS", "STATUS", kind("TYPE"))
	room := max(t.height-len(lines)-1, 1)
	first := max(0, t.at-room+1)
	for i, p := range t.list.Rows[first:min(first+room, len(t.list.Rows))] {
		mark := " "
		if first+i == t.at && !t.printed {
			mark = ">"
		}
		add(row, mark, fit(called(p), long), fit(string(p.PID.Node), wide), known(p.Queue), of(p), age(p.Started, t.now()), known(p.Restarts), p.Status, kind(p.Kind))
	}
	if t.printed {
		return strings.Join(lines, "\n") + "\n"
	}
	end := "q quit  enter details  s sort  / filter  n node  k kill  p pause"
	if t.killing {
		end = fmt.Sprintf("kill %s %s? y: yes, any other key: no", printable(t.victim.Name), t.victim.PID)
	} else if t.typing {
		end = "filter by name, type or status  enter: apply  esc: clear"
	} else if t.said != "" {
		end = t.said
	}
	return strings.Join(append(lines, fit(end, t.width)), "\n") + "\n"
}

// called is a process's name, or its number.
func called(p ops.Process) string {
	if p.Name != "" {
		return p.Name
	}
	return fmt.Sprintf("<%d.%d>", p.PID.ID, p.PID.Serial)
}

// figure is the column beside the queue: what the processes are sorted by, if no other column shows it.
func (t *top) figure() (head string, of func(ops.Process) string) {
	switch t.query.Sort {
	case ops.ByOut:
		return "OUT/S", func(p ops.Process) string { return perSecond(p.Out) }
	case ops.ByTurns:
		return "DONE/S", func(p ops.Process) string { return perSecond(p.Turns) }
	case ops.ByGrowth:
		return "GROWN", func(p ops.Process) string { return known(p.Grown) }
	case ops.ByBytes:
		return "BYTES", func(p ops.Process) string { return known(p.Bytes) }
	}
	return "IN/S", func(p ops.Process) string { return perSecond(p.In) }
}

// nodeLines lists the nodes, and their alarms as far as there is room.
func (t *top) nodeLines(add func(string, ...any), room int) {
	add("%-22s %-11s %8s %8s %9s %9s %6s", "NODE", "STATE", "IN/S", "WAITING", "PROCESSES", "MEMORY", "ALARMS")
	nodes := t.nodes[:min(len(t.nodes), max(room-2, 1))]
	room -= 2 + len(nodes)
	hidden := 0
	for _, n := range nodes {
		state, memory, alarms := n.State, "", ""
		if n.Watched || len(n.Alarms) > 0 { // else nobody knows
			alarms = strconv.Itoa(len(n.Alarms))
		}
		if n.Missing() {
			state = "no answer"
		}
		if n.Memory >= 0 {
			memory = size(uint64(n.Memory))
		}
		add("%-22s %-11s %8s %8s %9s %9s %6s", n.Name, state, perSecond(n.In), known(n.Queue), known(n.Processes), memory, cmp.Or(alarms, "-"))
		shown := min(len(n.Alarms), max(room, 0))
		for _, a := range n.Alarms[:shown] {
			add("  ! %s: %s", a.Kind, a.Text)
		}
		room -= shown
		hidden += len(n.Alarms) - shown
	}
	if left := len(t.nodes) - len(nodes); left > 0 {
		add("  %s: see banyan node ls", several(left, "more node", "more nodes"))
	} else if hidden > 0 {
		add("  %s: see banyan alarms", several(hidden, "more alarm", "more alarms"))
	}
}

// fit makes text that a terminal cannot misunderstand, at most so many characters long.
func fit(s string, width int) string {
	s = strings.ReplaceAll(printable(s), "\n", " ")
	if utf8.RuneCountInString(s) <= width {
		return s
	}
	return string([]rune(s)[:max(width-1, 0)]) + "…"
}
