// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"

	"github.com/banyan-go/banyan/place/internal/store"
)

// The sender of a post counts every death during a delivery, also while the post waits in a mailbox or is postponed.
// That makes it a suspect, but does not prove that it ran. The receiver of a suspect therefore writes a note of its own
// before the handler, and removes it at the end of the turn. The post is given up only if both have counted enough.

const (
	// maxSuspectDeaths is maxDeaths without the death that made the post a suspect, which its receiver has not noted.
	maxSuspectDeaths = maxDeaths - 1
	// maxSenderDeaths is enough without the receiver's count, which misses a crash that follows the end of the turn.
	maxSenderDeaths = 19
)

// notedPost is the suspect that a death during the open turn would count against.
type notedPost struct {
	note         store.Queued
	answered     bool // its sender gets an outcome, so the count ends
	endIsolation func()
}

// runSuspect calls the handler of a post whose sender has counted a death, or returns why it must not run.
func (a *activation) runSuspect(m postCall, handle func() error) error {
	c := a.tenure.outbox
	note := store.Queued{
		Item: store.Item{ID: m.ID, Run: string(c.FirstSeq())},
		Row:  store.PostAttemptRow(a.key, deriveID(m.ID, m.Instance)),
	}
	last, err := a.readNote(note.Row)
	if err != nil {
		return errNotNoted
	}
	note.Deaths = deathsIn(last, note.Run)[m.ID]
	noted := &notedPost{note: note}
	if m.Deaths >= maxDeaths && note.Deaths >= maxSuspectDeaths || m.Deaths >= maxSenderDeaths {
		noted.answered = true
		a.removeNote(noted)
		return errKillsNodes
	}

	if !a.tenure.p.office.executor.isolate() {
		return errOtherSuspect
	}
	defer func() { // only after the handler, which can outlive a killed process
		noted.endIsolation = a.keepIsolation()
		a.work().suspect = noted // also if the write has failed, because it may have been applied
	}()
	if aside(a.self, func(context.Context) error { return c.Write(note) }) != nil {
		return errNotNoted
	}

	noted.answered = true // a panic is an outcome too
	err = handle()
	postponed := err == nil && hooks.Taken(a.self)
	interrupted := err != nil && a.self.Err() != nil
	noted.answered = !postponed && !interrupted
	return err
}

// removeNote ends the attempt at a suspect. Its row stays only while it has deaths to remember.
func (a *activation) removeNote(p *notedPost) {
	a.replaceNote(store.Queued{
		Item:   store.Item{OtherDeaths: map[string]int{p.note.ID: p.note.Deaths}},
		Row:    p.note.Row,
		Delete: p.answered || p.note.Deaths == 0,
	})
}
