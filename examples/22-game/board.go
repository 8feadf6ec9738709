// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/pg"
)

var judges = pg.In[*Board](pg.Default, "judges")

// Board is the leaderboard, which outlives the nodes. It is also the state of the processes that judge games.
type Board struct {
	store  *db.DB
	scores *db.Table[string, int]
	judged *db.Table[string, bool]
}

var byScore = db.Index("score", func(_ string, score int) (int, bool) { return score, true })

// Rank is a line of the leaderboard.
type Rank struct {
	Score  int
	Player string
}

func openBoard(self *banyan.Self, storage db.Options) (*Board, error) {
	store, err := db.Start(self, self.Node(), storage)
	if err != nil {
		return nil, err
	}
	scores, errScores := db.NewTable[string, int](self, store, "scores", byScore)
	judged, errJudged := db.NewTable[string, bool](self, store, "judged")
	return &Board{store, scores, judged}, errors.Join(errScores, errJudged)
}

func (b *Board) newJudge(_ context.Context, self *banyan.Self) (*Board, error) {
	return b, judges.Join(self, banyan.Me[*Board](self))
}

// Judge checks the replay of a game, which is slow, and adds its scores to the leaderboard, once.
type Judge struct {
	Room    string
	Players map[string]Player
}

func (Judge) Idempotent() bool { return true }

func (m Judge) Call(b *Board, self *banyan.Self) (banyan.Atom, error) {
	time.Sleep(100 * time.Millisecond)
	return self.Node().Name(), b.store.Update(self, func(tx *db.Tx) error {
		if done, err := b.judged.Get(tx, m.Room); done || err != nil {
			return err
		}
		for name, p := range m.Players {
			if err := db.Add(tx, b.scores, name, p.Score); err != nil {
				return err
			}
		}
		return b.judged.Put(tx, m.Room, true)
	})
}

// top returns the n best players.
func (b *Board) top(ctx context.Context, n int) (top []Rank, err error) {
	err = b.store.View(ctx, func(tx *db.Tx) error {
		top = nil
		for row, err := range byScore.Backward(tx, db.Range[int]{}) {
			if err != nil || len(top) >= n {
				return err
			}
			top = append(top, Rank{row.Value, row.Key})
		}
		return nil
	})
	return top, err
}

// Standing is a player's score, and place on the leaderboard.
type Standing struct{ Score, Place int }

func (b *Board) standing(ctx context.Context, player string) (s Standing, err error) {
	err = b.store.View(ctx, func(tx *db.Tx) (err error) {
		s.Score, err = b.scores.Get(tx, player)
		if err != nil {
			return err
		}
		better, err := byScore.CountRange(tx, db.Range[int]{From: new(s.Score + 1)})
		s.Place = better + 1
		return err
	})
	return s, err
}
