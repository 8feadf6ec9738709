// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/pubsub"
	"github.com/banyan-go/banyan/roster"
)

var rooms = roster.OnDemand("rooms", newRoom, time.Minute)

var (
	frames  = pubsub.NewTopics[Frame]("frames")
	viewers = pubsub.NewPresence[struct{}]("viewers")

	errOver = errors.New("the game is over")
)

// Room is one game. It moves with its key, and is lost with its node.
type Room struct {
	ID      string
	Tick    int
	Over    bool
	Players map[string]Player
}

// Player is the progress of one player in a room.
type Player struct{ Seq, Moves, Score int }

// Frame is what the players see at each tick.
type Frame struct {
	Room
	Node    banyan.Atom
	Viewers []pubsub.Member[struct{}]
}

func newRoom(_ context.Context, self *banyan.Self, id string) (*Room, error) {
	banyan.CastEvery(self, 100*time.Millisecond, tick{})
	return &Room{ID: id, Players: map[string]Player{}}, nil
}

type tick struct{}

func (tick) Cast(r *Room, self *banyan.Self) error {
	r.Tick++
	if frame, err := (Look{}).Call(r, self); err == nil {
		_ = frames.Publish(self, r.ID, frame) // the next frame replaces a lost one
	}
	return nil
}

// Move is a player's next move. A client repeats it with the same Seq until it gets a reply.
type Move struct {
	Player string
	Seq    int
}

func (Move) Idempotent() bool { return true }

func (m Move) Call(r *Room, _ *banyan.Self) (Player, error) {
	if r.Over {
		return Player{}, errOver
	}
	p := r.Players[m.Player]
	if m.Seq > p.Seq {
		p.Seq, p.Moves, p.Score = m.Seq, p.Moves+1, p.Score+1
		r.Players[m.Player] = p
	}
	return p, nil
}

// Look returns the current frame.
type Look struct{}

func (Look) Idempotent() bool { return true }

func (Look) Call(r *Room, self *banyan.Self) (Frame, error) {
	watching, err := viewers.List(self, r.ID)
	return Frame{*r, self.Node().Name(), watching}, err
}

// Finish ends the game, and returns the result.
type Finish struct{}

func (Finish) Idempotent() bool { return true }

func (Finish) Call(r *Room, _ *banyan.Self) (map[string]Player, error) {
	r.Over = true
	return r.Players, nil
}
