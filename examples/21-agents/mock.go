// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"io"
	"iter"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/service"
)

var errClosed = errors.New("model: the id of the request is closed")

// mock stands in for a language model and a shop. It keeps its own books in memory, so a real cluster, whose nodes
// would each have one, needs a real provider.
type mock struct {
	wordTime time.Duration

	mu       sync.Mutex
	faults   []error // of successive requests, in a cycle: nil, errThrottled or io.ErrUnexpectedEOF
	arrivals []time.Time
	bills    map[string]*bill    // by request
	refunds  map[string]ToolCall // by key
}

type bill struct {
	tenant    string
	tokens    int
	streaming bool
}

func newMock(faults ...error) *mock {
	return &mock{wordTime: 100 * time.Millisecond, faults: faults, bills: map[string]*bill{}, refunds: map[string]ToolCall{}}
}

func newModel(context.Context, *service.Service) (Model, error) {
	return newMock(nil, errThrottled, nil, io.ErrUnexpectedEOF, nil), nil
}

func newTools(context.Context, *service.Service) (Tools, error) { return newMock().runTool, nil }

// Stream bills each word before it sends it, so a client cannot count the cost of a stream that it has lost.
func (m *mock) Stream(ctx context.Context, r Request) iter.Seq2[Reply, error] {
	return func(yield func(Reply, error) bool) {
		b, fault := m.admit(r)
		if b == nil {
			yield(Reply{}, fault)
			return
		}
		defer m.locked(func() { b.streaming = false })
		text, call := compose(r.Messages)
		words := strings.SplitAfterN(text, " ", maxTokens)
		for i, word := range words {
			m.locked(func() { b.tokens++ })
			select {
			case <-ctx.Done():
				yield(Reply{}, ctx.Err())
				return
			case <-time.After(m.wordTime):
			}
			if fault != nil && i == len(words)/2 {
				yield(Reply{}, fault)
				return
			}
			if !yield(Reply{Text: word}, nil) {
				return
			}
		}
		yield(Reply{Call: call, Tokens: b.tokens}, nil)
	}
}

// admit bills the prompt, and returns the request's fault. The bill is nil if the request is refused.
func (m *mock) admit(r Request) (_ *bill, fault error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.faults) > 0 {
		fault = m.faults[len(m.arrivals)%len(m.faults)]
	}
	m.arrivals = append(m.arrivals, time.Now())
	if m.bills[r.ID] != nil {
		return nil, errClosed
	}
	if errors.Is(fault, errThrottled) {
		return nil, fault
	}
	m.bills[r.ID] = &bill{tenant: r.Tenant, tokens: r.promptTokens(), streaming: true}
	return m.bills[r.ID], fault
}

func (m *mock) Usage(_ context.Context, request string) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.bills[request] == nil {
		m.bills[request] = &bill{}
	}
	if m.bills[request].streaming {
		return 0, errStreaming
	}
	return m.bills[request].tokens, nil
}

func (m *mock) runTool(_ context.Context, key string, call ToolCall) (string, error) {
	if call.Name == "lookup" {
		return "a teapot for $25, which arrived broken", nil
	}
	m.locked(func() { m.refunds[key] = call })
	return "$25 refunded", nil
}

func (m *mock) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

var refundOrder = regexp.MustCompile(`(?i)refund\D*(\d+)`)

// compose looks an order up and refunds it, if the user asks for that. Otherwise it rambles.
func compose(messages []Event) (string, ToolCall) {
	var question string
	for _, m := range messages {
		if m.Kind == kindUser {
			question = m.Text
		}
	}
	order, last := refundOrder.FindStringSubmatch(question), messages[len(messages)-1]
	switch {
	case order == nil:
		return "You said: " + question + strings.Repeat(" Let me think about that some more.", 10), ToolCall{}
	case last.Kind == kindUser:
		return "Let me look that order up.", ToolCall{"lookup", order[1]}
	case strings.HasPrefix(last.Text, "lookup"):
		return "It arrived broken, so I would like to refund it.", ToolCall{"refund", order[1]}
	}
	return "This is the result of " + last.Text, ToolCall{}
}
