// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/sha256"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/pg"
)

var reporters = pg.In[*Reporter](pg.Default, "reporters")

// Reporter computes one report at a time. Each node has one.
type Reporter struct{}

func newReporter(_ context.Context, self *banyan.Self) (*Reporter, error) {
	return &Reporter{}, reporters.Join(self, banyan.Me[*Reporter](self))
}

// Report stands for work that needs CPU time. It replies with the node that ran it.
type Report struct{}

func (Report) Call(_ *Reporter, self *banyan.Self) (banyan.Atom, error) {
	var sum [32]byte
	for range 1_000_000 {
		sum = sha256.Sum256(sum[:])
	}
	return self.Node().Name(), nil
}
