// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place/internal/store"
)

// LabeledPost lets the receiver find a post with InTransit. The post is retried without limit, because the receiver
// would not find its dead letter.
func (internals) LabeledPost(label string) PostOption {
	return postOptions{label: store.LabelOf(label)}
}

// InTransit finds the labeled posts to the calling entity that have been committed, and may not have arrived. It reads
// from every Raft group.
func (internals) InTransit(self *banyan.Self) (has func(label string) bool, _ error) {
	a := activationOf(self)
	var labels map[string]bool
	err := aside(self, func(ctx context.Context) (err error) {
		labels, err = a.tenure.store.InTransit(ctx, a.d.name, a.key)
		return err
	})
	if err != nil {
		return nil, err
	}
	return func(label string) bool { return labels[store.LabelOf(label)] }, nil
}
