// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"iter"
	"strconv"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/workflow"
)

const (
	maxTokens  = 200 // of a reply
	window     = 30  // how many events of the transcript the model gets
	flushEvery = 200 * time.Millisecond
)

// Model is the client of a language model.
type Model interface {
	// Stream yields a reply in pieces. A request is billed even if it breaks off or is canceled.
	Stream(ctx context.Context, r Request) iter.Seq2[Reply, error]
	// Usage returns the tokens that a request has cost, or errStreaming. If the request has not arrived, that is 0,
	// and it is refused from then on.
	Usage(ctx context.Context, request string) (int, error)
}

// The errors of a Model.
var (
	errThrottled = errors.New("model: 429 Too Many Requests")
	errStreaming = errors.New("model: the request has not finished")
)

// Request asks for the next message of a conversation.
type Request struct {
	ID, Tenant string
	Messages   []Event
}

// promptTokens stands in for the model's tokenizer.
func (r Request) promptTokens() (n int) {
	for _, m := range r.Messages {
		n += 1 + len(m.Text)/4
	}
	return n
}

// Reply is a message of the model, or a piece of one. Only the last piece has Call and Tokens.
type Reply struct {
	Text   string
	Call   ToolCall
	Tokens int // the cost of the request
}

// The provider's rate limit is for the account, so all nodes share it, and so can other steps and jobs.
var (
	modelLimit = place.Shared("model", place.Rate(100, 10*time.Second))
	modelCall  = workflow.AsJob(modelLimit, place.Interruptible(), place.JobTimeout(5*time.Minute))
)

// think makes one request. Each attempt is billed, so each has its own id and its own hold on the budget. Its calls are
// therefore not repeats of an earlier attempt's, and place.Once says so.
func think(ctx context.Context, t Task) (Reply, error) {
	recent, err := excerpt(ctx, t.Conversation, "", window)
	if err != nil {
		return Reply{}, err
	}
	request := Request{ID: rand.Text(), Tenant: t.Tenant, Messages: recent.Events}
	hold := Reserve{request.ID, request.promptTokens() + maxTokens}
	_, err = banyan.Call(ctx, tenants.Of(t.Tenant), hold, place.Once(request.ID))
	if errors.Is(err, errOverBudget) {
		return Reply{}, place.Permanent(err)
	}
	if err != nil {
		return Reply{}, err
	}
	reply, err := stream(ctx, t, request)
	if err != nil && !errors.Is(err, errThrottled) {
		return Reply{}, err // the cost is unknown, so the audit settles
	}
	_ = banyan.Cast(ctx, tenants.Of(t.Tenant), Settle{request.ID, reply.Tokens}) // likewise if this is lost
	if err != nil {
		return Reply{}, place.NotNow(err, time.Second)
	}
	return reply, nil
}

// stream collects a reply, and shows it to the user meanwhile. It sends batches, because each costs a commit.
func stream(ctx context.Context, t Task, request Request) (reply Reply, _ error) {
	batch, sent, flushed := 0, 0, time.Now()
	for piece, err := range service.Use[Model](ctx).Stream(ctx, request) {
		if err != nil {
			return Reply{}, err
		}
		reply = Reply{reply.Text + piece.Text, piece.Call, piece.Tokens}
		if time.Since(flushed) >= flushEvery {
			draft := Event{Kind: kindDraft, ID: request.ID, Text: reply.Text[sent:]}
			// A lost piece is not worth another request: the whole reply replaces the draft.
			_, _ = banyan.Call(ctx, conversations.Of(t.Conversation), Report{t.ID, draft}, place.Once(request.ID+"/"+strconv.Itoa(batch)))
			batch, sent, flushed = batch+1, len(reply.Text), time.Now()
		}
	}
	return reply, nil
}
