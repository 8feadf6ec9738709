// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"io"
	"os/user"
	"regexp"
	"strings"
	"testing"
	"time"

	tea "charm.land/bubbletea/v2"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/sysmon"
)

// seen is a picture of two nodes and three processes.
func seen() picture {
	row := func(id uint32, name string, queue int) ops.Process {
		return ops.Process{PID: banyan.PID{Node: "a@host", ID: id, Serial: 1, Creation: 7}, Name: name, Kind: "*shop.Cart", Status: "idle", Queue: queue, In: 1.5}
	}
	return picture{nodes: []ops.Node{
		{Name: "a@host", State: "up", In: 12, Queue: 9, Processes: 3, Memory: 1 << 20, Alarms: []sysmon.Alarm{{Kind: sysmon.LongQueue, Text: "9 messages wait"}}},
		{Name: "b@host", Silent: "it is not reached", In: -1, Queue: -1, Processes: -1, Memory: -1}},
		list: ops.Processes{Matching: 3, Rows: []ops.Process{row(4, "till", 9), row(5, "cart\x1b[31m", 0), row(6, "", 0)}}}
}

func TestTop(t *testing.T) {
	m := newTop(func() time.Time { return time.Unix(0, 0) })
	m.width, m.height = 120, 20
	m.see(seen())
	has := func(what string, want ...string) {
		t.Helper()
		for _, w := range want {
			if !strings.Contains(m.text(), w) {
				t.Errorf("%s: there is no %q in\n%s", what, w, m.text())
			}
		}
	}
	has("the first picture", "! long queue: 9 messages wait", "no answer", "> till", "<6.1>", "by queue")
	gone := seen()
	gone.nodes[1].State = "left"
	m.see(gone)
	if text := m.text(); strings.Contains(text, "no answer") || !strings.Contains(text, " left ") {
		t.Errorf("nobody waits for an answer of a node that has left:\n%s", text)
	}
	m.see(seen())
	if strings.Contains(m.text(), "\x1b") {
		t.Error("a name steers the terminal")
	}
	if n := strings.Count(m.text(), "\n"); n > m.height {
		t.Errorf("%d lines on a screen of %d", n, m.height)
	}
	press := func(keys ...string) (do deed) {
		for _, k := range keys {
			do = m.press(k)
		}
		return do
	}
	press("down", "down")
	p := seen()
	p.list.Rows = p.list.Rows[1:]
	m.see(p)
	has("the same process stays chosen", "> <6.1>")
	press("s", "/", "c", "a", "r", "backspace")
	has("a filter", "by in, with /ca_")
	press("esc")
	if m.query.Filter != "" || m.typing {
		t.Errorf("the filter is still %q", m.query.Filter)
	}
	if do := press("k"); do != doNothing {
		t.Error("it kills without asking")
	}
	has("a question", "y: yes")
	if press("n") == doKill || press("k", "y") != doKill {
		t.Error("no kills, or yes does not")
	}
	m.see(seen())
	press("home", "k")
	moved := seen()
	moved.list.Rows = moved.list.Rows[1:]
	m.see(moved)
	has("it asks about the one that was chosen", "kill till")
	if press("y") != doKill || m.victim.Name != "till" {
		t.Errorf("%q is killed", m.victim.Name)
	}
	press("n")
	if m.query.Node != "a@host" {
		t.Errorf("the next node is %q", m.query.Node)
	}
	if press("enter") != doDetail {
		t.Error("Enter shows no details")
	}
	m.show(ops.Detail{State: "{\n  left: 3\n}"}, nil)
	has("details", "left: 3", "any key: back")
	press("x")
	m.show(ops.Detail{State: strings.Repeat("line\n", 50) + "the end"}, nil)
	press("down", "pgup", "end")
	has("the rest of long details", "the end", "any other key: back")
	press("x")
	m.show(ops.Detail{}, errors.New("it has ended"))
	has("an error", "it has ended")
	m.see(picture{err: errors.New("not reached")})
	has("no answer", "no answer: not reached")
	if press("q") != doQuit {
		t.Error("q does not end it")
	}
}

// What is not known does not look as if all were well.
func TestTopSaysWhatIsMissing(t *testing.T) {
	m := newTop(time.Now)
	p := seen()
	p.list.Silent = []ops.Failure{{Node: "b@host", Why: "it is not reached"}}
	p.taken = time.Date(2020, 1, 1, 3, 4, 5, 0, time.Local)
	m.see(p)
	for _, want := range []string{`(?m)^b@host +no answer +-$`, "at 03:04:05, without b@host"} {
		if !regexp.MustCompile(want).MatchString(m.text()) {
			t.Errorf("there is no %s in\n%s", want, m.text())
		}
	}
	m.see(picture{err: &banyan.OpError{Op: "call", To: "banyan_introspect@a@host", Err: banyan.ErrTimeout}})
	if text := m.text(); strings.Contains(text, "0 processes") || strings.Contains(text, "banyan_introspect") {
		t.Error(text)
	}
}

// A wide screen has room for long names. A narrow one keeps its figures.
func TestTopLongNames(t *testing.T) {
	m := newTop(time.Now)
	p := seen()
	p.list.Rows[0].Name = "place/cart:0b1c2d3e-4f50-6172-8394-a5b6c7d8e9f0"
	m.see(p)
	if text := m.text(); !strings.Contains(text, "STATUS") {
		t.Error(text)
	}
	m.width = 120
	if text := m.text(); !strings.Contains(text, p.list.Rows[0].Name) || !strings.Contains(text, "*shop.Cart") {
		t.Error(text)
	}
}

// Into a pipe top prints no keys and no cursor, and misses nodes as ps does.
func TestTopWithoutTerminal(t *testing.T) {
	n, flags := shop(t)
	spawnTill(t, n, "till")
	try(t, 0, `(?s)NODE .*\n  till [^\n]*\n`, flags, "top")
	p := seen()
	for range 2 {
		if list := p.missing(); len(list) != 1 || list[0].Node != "b@host" {
			t.Errorf("missing: %v", list)
		}
		p.list.Silent = p.missing()
	}
}

func TestTopWantsAPause(t *testing.T) {
	_, flags := shop(t)
	try(t, exitUsage, "", flags, "top", "--every", "0")
}

// A signal ends top as q does.
func TestTopEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := &screenTop{top: newTop(time.Now), every: time.Hour, ask: func(ops.ProcessQuery) picture {
		cancel()
		return seen()
	}}
	if err := watch(ctx, s, tea.WithInput(nil), tea.WithOutput(io.Discard), tea.WithoutSignalHandler()); err != nil {
		t.Error(err)
	}
}

// The node's events say who has killed, and by which command.
func TestActionsAreSigned(t *testing.T) {
	u, err := user.Current()
	if err != nil {
		t.Skip(err)
	}
	n, flags := shop(t)
	sysmon.Start(n)
	kill := actor(n.Context(t.Context()), ops.Through(), time.Minute)
	if err := kill(ops.Process{PID: spawnTill(t, n, "first")}, ops.Kill); err != nil {
		t.Fatal(err)
	}
	spawnTill(t, n, "second")
	try(t, 0, `.* killed\n`, flags, "proc", "kill", "second")
	for _, command := range []string{"top", "proc kill"} {
		try(t, 0, `(?s).* by `+regexp.QuoteMeta(u.Username)+`, by banyan `+command+`\n.*`, flags, "events")
	}
}
