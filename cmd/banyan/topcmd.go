// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/spf13/cobra"

	"github.com/banyan-go/banyan/internal/ops"
)

func topCommand() *cobra.Command {
	var k connection
	every := 2 * time.Second
	c := &cobra.Command{
		Use: "top", Short: "Show a live view of nodes, alarms and processes", Args: cobra.NoArgs,
		Long: `Top shows a continuously updated view of the nodes, their alarms and their top processes.

Keys: the arrow and page keys select a process, Enter shows its details, s changes the sort order, /
filters, n selects the next node, k kills, p pauses, and q quits. F3, F4, F6, F9 and F10 work as in
htop.

If the output is not a terminal, top prints one snapshot. The exit code is then 6 if some nodes did
not respond.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if every <= 0 { // it would ask the cluster without a pause
				return usage("invalid --every %v: must be positive", every)
			}
			if err := k.check(); err != nil {
				return err
			}
			terminal, patience := isTerminal(os.Stdout) && isTerminal(os.Stdin), k.timeout
			if terminal {
				k.timeout = forever
			}
			return k.look(c.Context(), nil, func(ctx context.Context, v ops.View) error {
				m := newTop(time.Now)
				ask := func(q ops.ProcessQuery) picture { return take(ctx, v, q, patience) }
				if !terminal {
					p := ask(m.query)
					if p.err != nil {
						return p.err
					}
					m.width, m.height, m.printed = 160, 60, true
					m.picture = p
					_, err := c.OutOrStdout().Write([]byte(m.text()))
					return cmp.Or(err, partly(p.missing()))
				}
				return watch(ctx, &screenTop{top: m, ask: ask, act: actor(ctx, v, patience), every: every,
					detail: func(p ops.Process) (ops.Detail, error) {
						ctx, cancel := context.WithTimeout(ctx, patience)
						defer cancel()
						return v.Process(ctx, p.PID, ops.WithState)
					}})
			})
		},
	}
	k.flags(c, answerTime)
	c.Flags().DurationVar(&every, "every", every, "refresh interval")
	return strict(c)
}

// watch has a screen take the terminal until a key or a signal ends it. Neither is a failure.
func watch(ctx context.Context, s *screenTop, opts ...tea.ProgramOption) error {
	_, err := tea.NewProgram(s, append(opts, tea.WithContext(ctx))...).Run()
	if ctx.Err() != nil || errors.Is(err, tea.ErrInterrupted) {
		return nil
	}
	return err
}

// actor does to processes what keys ask for, in the user's name.
func actor(ctx context.Context, v ops.View, patience time.Duration) func(ops.Process, ops.Action) error {
	return func(p ops.Process, do ops.Action) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		return v.Act(ctx, p.PID, do, signed("banyan top"))
	}
}

// picture is what was seen at one moment.
type picture struct {
	nodes []ops.Node
	list  ops.Processes
	err   error
	taken time.Time
}

// missing are the nodes that one of its two answers lacks.
func (p picture) missing() []ops.Failure {
	list := slices.Clone(p.list.Silent)
	for _, n := range p.nodes {
		if n.Missing() && !slices.ContainsFunc(list, func(f ops.Failure) bool { return f.Node == n.Name }) {
			list = append(list, ops.Failure{Node: n.Name, Why: n.Silent})
		}
	}
	return list
}

func take(ctx context.Context, v ops.View, q ops.ProcessQuery, patience time.Duration) (p picture) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	p.nodes, p.err = v.Nodes(ctx)
	if p.err == nil {
		p.list, p.err = processes(ctx, v, q)
	}
	p.taken = time.Now()
	return p
}

// screenTop joins the picture, which knows no terminal, with the terminal.
type screenTop struct {
	top    *top
	ask    func(ops.ProcessQuery) picture
	act    func(ops.Process, ops.Action) error
	detail func(ops.Process) (ops.Detail, error)
	every  time.Duration
	turn   int  // changes with what is asked for: pictures of before come too late
	wanted bool // by a key: the next picture is shown even while they stand still
}

type (
	due   struct{ turn int }
	taken struct {
		picture
		turn int
	}
	acted struct {
		what string
		err  error
	}
	details struct {
		d   ops.Detail
		err error
	}
)

// Init begins to look.
func (s *screenTop) Init() tea.Cmd { return s.look() }

func (s *screenTop) look() tea.Cmd {
	q, turn := s.top.query, s.turn
	return func() tea.Msg { return taken{s.ask(q), turn} }
}

// Update takes a key, or an answer.
func (s *screenTop) Update(m tea.Msg) (tea.Model, tea.Cmd) {
	t := s.top
	switch m := m.(type) {
	case tea.WindowSizeMsg:
		t.width, t.height = m.Width, m.Height
	case taken:
		if m.turn != s.turn {
			return s, nil
		}
		if !t.paused || s.wanted {
			t.see(m.picture)
			s.wanted = false
		}
		return s, tea.Tick(s.every, func(time.Time) tea.Msg { return due{m.turn} })
	case due:
		if m.turn == s.turn {
			return s, s.look()
		}
	case acted:
		t.said = m.what
		if m.err != nil {
			t.said = m.err.Error()
		}
	case details:
		t.show(m.d, m.err)
	case tea.KeyPressMsg:
		before := t.query
		do := t.press(m.String())
		if t.query != before { // who asks for something else need not wait for the next turn
			s.turn++
			s.wanted = true
			return s, s.look()
		}
		switch do {
		case doQuit:
			return s, tea.Quit
		case doKill:
			p := t.victim
			return s, func() tea.Msg { return acted{"killed " + called(p), s.act(p, ops.Kill)} }
		case doDetail:
			p := t.chosen()
			return s, func() tea.Msg { d, err := s.detail(p); return details{d, err} }
		}
	}
	return s, nil
}

// View is the screen.
func (s *screenTop) View() tea.View {
	v := tea.NewView(s.top.text())
	v.AltScreen = true
	return v
}
