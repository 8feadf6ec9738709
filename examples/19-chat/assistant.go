// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"net/http"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

const (
	assistant = "assistant"
	// answerJob names the job of a room, so that the room can cancel it.
	answerJob = "answer"
)

var errBusy = service.Error("busy", http.StatusConflict, "the assistant is answering another question")

// Ask says a question, and has the assistant answer it.
type Ask struct{ User, Text string }

func (m Ask) Call(r *Room, self *banyan.Self) (string, error) {
	if r.Question != "" {
		return "", errBusy
	}
	cursor, err := Say(m).Call(r, self)
	if err != nil {
		return "", err
	}
	r.Question = cursor
	return cursor, answers.Add(self, Question{Room: place.Key(self), ID: cursor, Text: m.Text}, place.Named(answerJob))
}

// StopAnswer interrupts the job, on whichever node it runs.
type StopAnswer struct{ User string }

func (m StopAnswer) Call(r *Room, self *banyan.Self) (bool, error) {
	if _, err := r.member(m.User); err != nil {
		return false, err
	}
	r.Question = ""
	return true, place.Cancel(self, answerJob)
}

type Question struct{ Room, ID, Text string }

var answers = place.Jobs("answer", answer, place.Interruptible(), place.JobTimeout(5*time.Minute), place.MaxAttempts(5),
	place.OnFailure(func(q Question, _ error) Answered { return Answered{ID: q.ID, Text: "I cannot answer that now."} }))

func answer(ctx context.Context, q Question) error {
	draft := ""
	for word, err := range service.Use[Model](ctx)(ctx, q.Text) {
		if err != nil {
			return err
		}
		draft += word
		_ = activity.Publish(ctx, q.Room, Activity{User: assistant, Draft: draft}) // the next draft replaces it
	}
	return place.Reply(ctx, Answered{ID: q.ID, Text: draft})
}

// Answered is the result of the job.
type Answered struct{ ID, Text string }

func (m Answered) Cast(r *Room, self *banyan.Self) error {
	if m.ID != r.Question { // the job finished just as it was stopped
		return nil
	}
	r.Question = ""
	_, err := r.publish(self, Message{User: assistant, Text: m.Text})
	return err
}
