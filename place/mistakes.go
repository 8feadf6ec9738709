// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"reflect"

	"github.com/banyan-go/banyan/internal/logqueue"
)

// Some mistakes fail nothing, and show only when data is missing. A node logs each of them once.

// warnOfDetachedPost is called for a post that is not part of a turn.
func warnOfDetachedPost(ctx context.Context, message reflect.Type) {
	if a, _ := hooks.Bypassed(ctx).(*activation); a != nil && a.d.inRows() && a.firstWarning("post", message) {
		logqueue.Of(a.tenure.p.node).Warn("post with self.Context() does not commit with its turn", "name", a.name,
			"message", fmt.Sprint(message), "remedy", "pass self to Post")
	}
}

// firstWarning reports whether the node has not warned of this mistake in this declaration yet.
func (a *activation) firstWarning(mistake string, message reflect.Type) bool {
	return a.tenure.p.localMessages.add(localMessage{problem: fmt.Sprint(mistake, " ", a.d.name, " ", message)})
}
