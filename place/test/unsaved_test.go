// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

type forgetful struct {
	Saved int
	forgetfulPart

	mu     sync.Mutex
	count  int
	seen   map[string]bool
	stats  *struct{ calls int }
	limit  int              // only the constructor sets it
	mailer *strings.Builder // a dependency
	cache  []int            `place:"-"`
}

type forgetfulPart struct {
	AlsoSaved int
	last      string
}

func TestUnsavedChangeGetsOneWarning(t *testing.T) {
	banyan.RegisterCall[handle[forgetful]]("%handle")
	kind := place.Entities("forgetful", func(context.Context, *banyan.Self) (*forgetful, error) {
		return &forgetful{seen: map[string]bool{}, stats: &struct{ calls int }{}, limit: 3, mailer: new(strings.Builder)}, nil
	}, place.Transactional(), place.Shards(1))
	log, failures := &logText{}, new(atomic.Int64)
	withShop(t, 1, func(s *shop) {
		for _, key := range []string{"ann", "ann", "bob"} {
			must(t, turnOf(s.ctx(three[0]), kind.Of(key), func(s *forgetful, _ *banyan.Self) error {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.Saved, s.AlsoSaved, s.cache = s.Saved+s.limit, s.AlsoSaved+1, append(s.cache, 1)
				s.mailer.WriteString("sent")
				s.count, s.seen[key], s.last = s.count+1, true, key
				s.stats.calls++
				return nil
			}))
		}
		for field, want := range map[string]int{"last": 1, "count": 1, "seen": 1, "stats": 1, "": 4} {
			if got := log.count(" field=" + field); got != want || failures.Load() != 0 {
				t.Errorf("%d warnings for %q, want %d; %d failures", got, field, want, failures.Load())
			}
		}
	}, log.option(), countFailures(failures), kind)
}
