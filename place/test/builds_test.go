// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// handle is a message for any state. Its handler is in handlers, because a function cannot travel.
type handle[S any] struct{ ID int64 }

var (
	handlers  sync.Map
	handlerID atomic.Int64
)

func (m handle[S]) Call(s *S, self *banyan.Self) (bool, error) {
	f, _ := handlers.Load(m.ID)
	return true, f.(func(*S, *banyan.Self) error)(s, self)
}

func zeroState[S any](context.Context, *banyan.Self) (*S, error) { return new(S), nil }

// build declares the kind "wallet" as one release of a program would.
func build[S any](opts ...place.Option) *place.Kind[*S] {
	return buildAs[S](place.Transactional(), opts...)
}

func buildAs[S any](saving place.Option, opts ...place.Option) *place.Kind[*S] {
	banyan.RegisterCall[handle[S]]("%handle")
	return place.Entities("wallet", zeroState[S], append(opts, saving, place.Shards(2), place.Idle(time.Minute))...)
}

// turnOf runs f as a turn of a process, which must be of this build.
func turnOf[S any](ctx context.Context, to banyan.Dest[*S], f func(*S, *banyan.Self) error) error {
	id := handlerID.Add(1)
	handlers.Store(id, f)
	defer handlers.Delete(id)
	_, err := banyan.Call(ctx, to, handle[S]{id}, banyan.Timeout(time.Minute))
	return err
}

// edit moves the key "ann" to a node that runs the build k, and runs f there.
func edit[S any](t *testing.T, c *servicetest.Cluster, node int, k *place.Kind[*S], f func(*S)) {
	t.Helper()
	c.Move(k, "ann", node)
	if err := turnOf(c.On(node), k.Of("ann"), func(s *S, _ *banyan.Self) error { f(s); return nil }); err != nil {
		t.Fatal(err)
	}
}

func expectState[S any](t *testing.T, c *servicetest.Cluster, node int, k *place.Kind[*S], want S) {
	t.Helper()
	var got S
	edit(t, c, node, k, func(s *S) { got = *s })
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func update(t *testing.T, c *servicetest.Cluster, node int, placed ...place.Placed) {
	t.Helper()
	if err := c.Update(node, placed...); err != nil {
		t.Fatal(err)
	}
}

func expectError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got %v, want an error with %q", err, part)
		}
	}
}
