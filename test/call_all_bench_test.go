// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

type oneOfMany struct{}

func (oneOfMany) Call(*oneOfMany, *banyan.Self) (int, error) { return 1, nil }

// BenchmarkCallAllOfMany asks 50,000 servers at once.
func BenchmarkCallAllOfMany(b *testing.B) {
	n, err := banyan.Start("many@localhost")
	if err != nil {
		b.Fatal(err)
	}
	defer n.Stop(context.Background())
	refs := make([]banyan.Ref[*oneOfMany], 50_000)
	for i := range refs {
		refs[i], err = banyan.SpawnState(n, &oneOfMany{})
		if err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		for r := range banyan.CallAll(outside(n), banyan.Refs(refs...), oneOfMany{}, banyan.Timeout(time.Minute)) {
			if r.Err != nil {
				b.Fatal(r.Err)
			}
		}
	}
}
