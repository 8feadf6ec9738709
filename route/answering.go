// SPDX-License-Identifier: Apache-2.0

package route

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
)

// pingAfter is how long something takes on another node before it is pinged, pingTime how long it has to answer: the
// pool stands still meanwhile.
const pingAfter, pingTime = 250 * time.Millisecond, 750 * time.Millisecond

// whileItAnswers gives a context that ends with ErrNoConnection when a node does not answer pings: one that is frozen,
// or cut off. A constructor that takes its time is none of its business, for the reader of a link answers.
func whileItAnswers(parent context.Context, node banyan.Atom, timeout time.Duration) (ctx context.Context, stop func()) {
	ctx, end := context.WithCancelCause(parent)
	here := banyan.NodeOf(parent)
	if node == here.Name() || node == "" {
		return ctx, func() { end(nil) }
	}
	go func() { // until stop
		pause := time.NewTimer(pingAfter)
		defer pause.Stop()
		for {
			select {
			case <-pause.C:
			case <-ctx.Done():
				return
			}
			bound, cancel := context.WithTimeout(here.Context(ctx), timeout)
			_, err := banyan.Call(bound, banyan.At[banyan.Foreign]("net_kernel", node), banyan.Ask[any]{Term: etf.Tuple{etf.Atom("is_auth"), here.Name()}})
			cancel()
			if err != nil {
				end(fmt.Errorf("%w: %s has not answered for %v", banyan.ErrNoConnection, node, timeout))
				return
			}
			pause.Reset(pingAfter)
		}
	}()
	return ctx, func() { end(nil) }
}

// silenceOr returns why a context of whileItAnswers has ended if its node is silent, and otherwise err.
func silenceOr(ctx context.Context, self *banyan.Self, err error) error {
	if err != nil && !self.Ending() && errors.Is(context.Cause(ctx), banyan.ErrNoConnection) {
		return context.Cause(ctx)
	}
	return err
}
