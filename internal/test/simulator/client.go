// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/banyan-go/banyan"
)

const (
	clientTimeout = 5 * second
	clientTries   = 20
)

// rootToken is the parent of the tokens that clients cause.
var rootToken = newToken(0, 0)

// runProgram is a client that sends the first op of a program through a node.
func (w *world) runProgram(number int, op *Op) {
	var tokens []token
	for i := range op.times() {
		tokens = append(tokens, rootToken.below(op, i))
	}
	if op.has(Scattered) {
		together(tokens, func(t token) { w.request(number, op, t) })
		return
	}
	for _, t := range tokens {
		w.request(number, op, t)
	}
}

// request tries once, or with an idempotency key through one node after another until it has an outcome.
func (w *world) request(number int, op *Op, t token) {
	began := now()
	lastRepeat := began + w.scenario.keepsReceipts(op.To) - 2*clientTimeout
	for try := range clientTries {
		e := w.send(number+try, op, t)
		if e != nil && (e.err == nil || isFinal(e.err)) {
			w.followUp(number+try+1, e, lastRepeat)
			return
		}
		sleep(second)
		w.mu.Lock()
		forgotten := w.restoredCluster() && w.undone("", began, now())
		w.mu.Unlock()
		if !op.has(Once) || now() > lastRepeat || forgotten { // a restored cluster has no receipt of the earlier tries
			return
		}
	}
}

// send returns nil if no node is ready.
func (w *world) send(number int, op *Op, t token) *effect {
	n, done := w.pick(number)
	defer done()
	if n == nil {
		return nil
	}
	client := actor{node: n, ctx: n.ctx, keyPrefix: "key-"}
	if op.has(Dialed) {
		client.ctx = w.outsider
	}
	ctx, cancel := context.WithTimeout(client.ctx, clientTimeout.std())
	defer cancel()
	client.ctx = context.WithValue(ctx, programKey{}, strconv.Itoa(op.ID))
	return client.perform(op, t)
}

// followUp reads what a call has written, and repeats a call that has a key.
func (w *world) followUp(number int, first *effect, lastRepeat Duration) {
	if first.op.Do != Call {
		return
	}
	if traitsOf(first.to).stored() {
		w.peek(number, first.to)
	}
	if !first.op.has(Once) || first.op.has(ReadOnly) || first.op.has(Idempotent) || now() > lastRepeat {
		return
	}
	again := w.send(number, first.op, first.token)
	if again == nil || again.err != nil && !isFinal(again.err) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	same := again.reply.Execution == first.reply.Execution && errors.Is(again.err, errRefused) == errors.Is(first.err, errRefused)
	lost := errors.Is(first.err, banyan.ErrReplyLost) || errors.Is(again.err, banyan.ErrReplyLost)
	if !same && !(lost && first.op.has(Deferred)) && !w.undone(first.to, first.period.from, now()) {
		w.fail(wrongReply, w.factsOf(first.token), "%v got %s, and its repeat %s", first, first.outcome(), again.outcome())
	}
}

func (e *effect) outcome() string {
	if e.err != nil {
		return fmt.Sprintf("the error %q", e.err)
	}
	return fmt.Sprint("the reply of turn ", e.reply.Execution)
}

// peek records a read, unless it fails.
func (w *world) peek(number int, address string) {
	n, done := w.pick(number)
	defer done()
	if n == nil {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, clientTimeout.std())
	defer cancel()
	declaration, key := splitAddress(address)
	began := now()
	got, err := n.build.processes[declaration].peek(ctx, key)
	if err != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkView(wrongRead, address, got)
	w.confirm(got.head, byRead)
	w.reads = append(w.reads, read{address, got, period{from: began, to: now()}})
}
