// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"strings"
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/entityview"
	"github.com/banyan-go/banyan/introspect"
)

// largeStorage has a million running entities, and an index that is being built.
type largeStorage struct {
	introspect.Storage
	introspect.EntityStorage
	entityview.Provider
	outboxErr error
}

func (s largeStorage) Outbox(context.Context, banyan.Atom) (introspect.Outbox, error) {
	return introspect.Outbox{DeadLetters: maxDeadCount}, s.outboxErr
}

func (largeStorage) AllEntities(_ context.Context, _ banyan.Atom, hottest int) ([]introspect.EntityKind, []introspect.Failure, error) {
	k := introspect.EntityKind{Name: "cart", Node: "a@host", Shards: 256, Awake: 1_000_000}
	if hottest > 0 {
		k.Hottest = []introspect.HotEntity{{Key: "bestseller", Rate: 9}}
	}
	return []introspect.EntityKind{k}, nil, nil
}

// largeSource panics if keys are listed.
type largeSource struct{ entityview.Source }

func (largeSource) Indexes(context.Context, string, string) ([]entityview.Index, error) {
	return []entityview.Index{{Name: "total", Built: 64, Shards: 256}}, nil
}

func (largeSource) Consumers(_ context.Context, nodes []string) ([]entityview.Consumer, []entityview.Silent) {
	return nil, []entityview.Silent{{Node: nodes[0], Err: banyan.ErrTimeout}}
}

func (largeSource) DeadLetters(_ context.Context, _ string, _ entityview.Filter, limit int) ([]entityview.DeadLetter, error) {
	return make([]entityview.DeadLetter, limit), nil
}

func TestEntitiesOfALargeCluster(t *testing.T) {
	h := New(banyantest.Node(t), Options{Local: Inspector, Storage: largeStorage{Provider: entityview.Provide(largeSource{})}})
	says(t, h, "/entities", 200, "64 of 256 shards")
	says(t, h, "/entities", 200, "1,000 or more")
	says(t, h, "/entities", 200, "Measure once")
	says(t, h, "/entities", 200, "a@host did not report the lag")
	says(t, h, "/entities?hot=1", 200, "bestseller")
	says(t, h, "/dead-letters", 200, "100 of ")
	if strings.Contains(request(h, "GET", "/entities?hot=1", withLink, nil).Body.String(), "data-live") {
		t.Error("the page repeats the measurement")
	}
}

func TestEntitiesSayWhyDeadLettersAreNotCounted(t *testing.T) {
	s := largeStorage{Provider: entityview.Provide(largeSource{}), outboxErr: banyan.ErrTimeout}
	h := New(banyantest.Node(t), Options{Storage: s})
	says(t, h, "/entities", 200, "could not be counted. The request timed out.")
	says(t, h, "/entities", 200, "64 of 256 shards")
}

func TestEntitiesNeedASource(t *testing.T) {
	n := banyantest.Node(t)
	for _, s := range []introspect.Storage{nil, shelf{}} {
		h := New(n, Options{Local: Operator, Storage: s})
		if strings.Contains(request(h, "GET", "/tree", withLink, nil).Body.String(), "/entities") {
			t.Errorf("the menu has Entities with the storage %T", s)
		}
		for _, path := range []string{"/entities", "/keys", "/entity", "/dead-letters", "/job-queues", "/act?do=retry&letter=x"} {
			says(t, h, path, 404, "Entities are not available")
		}
	}
}
