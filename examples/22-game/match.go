// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/roster"
)

var matchmaker = roster.Singleton("matchmaker", func(context.Context, *banyan.Self) (*Matchmaker, error) {
	return &Matchmaker{}, nil
})

// Matchmaker pairs players. The one who waits stays behind in a move, and the runtime repeats that call.
type Matchmaker struct {
	waiting string              `place:"-"` // "" if nobody does
	reply   banyan.Later[Match] `place:"-"`
}

// Match is a room for two players.
type Match struct {
	Room    string
	Players []string
	By      banyan.Atom
}

// Seek waits for an opponent.
type Seek struct{ Player string }

func (Seek) Idempotent() bool { return true }

func (m Seek) Call(mm *Matchmaker, self *banyan.Self) (Match, error) {
	match := Match{rand.Text(), []string{mm.waiting, m.Player}, self.Node().Name()}
	if mm.waiting != "" && mm.waiting != m.Player && mm.reply.Reply(match) == nil { // it fails if the other has left
		mm.waiting = ""
		return match, nil
	}
	mm.waiting, mm.reply = m.Player, banyan.Defer[Match](self)
	return Match{}, nil
}
