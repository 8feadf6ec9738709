// SPDX-License-Identifier: Apache-2.0

package db

import (
	"context"
	"fmt"

	"github.com/banyan-go/banyan"
)

// Pass gives a name that a process of this node holds to another process, of whichever node, in one transaction. The
// token is not valid from the moment of the call. give hands the voucher on, and returns nil when the other one has
// called Take with it. When it fails, the error is returned, and the name is given back soon, unless it was taken all
// the same. ErrNoName: nobody here holds it.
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

// Take is Register with a voucher of Pass: the process has the name after the one that gave it, and nobody in between.
// The error is ErrStale when the voucher is void: the name was given back, or somebody else has it.
func (n *Names) Take(ctx context.Context, name string, pid banyan.PID, voucher uint64) (Token, error) {
	if voucher == 0 {
		return Token{}, fmt.Errorf("db: name %q: voucher 0: %w", name, ErrStale)
	}
	return n.registerFrom(ctx, name, pid, voucher)
}
