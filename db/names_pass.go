// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
)

// Pass transfers a name that a process of this node holds to another process, on any node, in one transaction. The
// current token becomes invalid as soon as Pass is called.
//
// Pass calls give with a voucher. give must deliver it to the new holder, and return nil once that has called
// [Names.Take]. If give fails, Pass returns its error, and the name is released shortly afterwards unless Take has
// succeeded anyway. Pass returns [ErrNoName] if no process of this node holds the name.
func (n *Names) Pass(name string, give func(voucher uint64) error) error {
	n.mu.Lock()
	held := n.void(func(h *holding) bool { return h.name == name })
	n.mu.Unlock()
	if len(held) == 0 {
		return fmt.Errorf("db: name %q: %w", name, ErrNoName)
	}
	passed := false
	defer func() {
		if !passed { // after a panic, too
			n.takeBack(name, held[0].grant)
		}
	}()
	if err := give(held[0].grant); err != nil {
		return fmt.Errorf("db: name %q: handover failed: %w", name, err)
	}
	passed = true
	return nil
}

// Take is like [Names.Register], but redeems a voucher from [Names.Pass], so that pid succeeds the previous holder
// with no other holder in between. It returns [ErrStale] if the voucher is no longer valid, because the name has
// been released or has another holder.
func (n *Names) Take(ctx context.Context, name string, pid banyan.PID, voucher uint64) (Token, error) {
	if voucher == 0 {
		return Token{}, fmt.Errorf("db: name %q: voucher 0: %w", name, ErrStale)
	}
	return n.registerFrom(ctx, name, pid, voucher)
}
