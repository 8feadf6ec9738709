// SPDX-License-Identifier: Apache-2.0

package banyan_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
)

type namedServer struct{}

var namedStarts atomic.Int32

func init() {
	banyan.RegisterSpawn("named server", func(_ context.Context, self *banyan.Self) (*namedServer, error) {
		namedStarts.Add(1)
		if pid, _ := self.Node().Whereis("stock"); pid != self.PID() {
			return nil, errors.New("it has no name yet")
		}
		return &namedServer{}, self.Node().Register("stock", self.PID())
	})
}

func TestNameOnRemoteSpawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		namedStarts.Store(0)
		c := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		ctx, b := c.Node("a@sim").Context(t.Context()), c.Node("b@sim")
		b.Export("m", "wait", 0, func(self *banyan.Self, _ []any) error {
			<-self.Done()
			return nil
		})
		for name, spawn := range map[banyan.Atom]func(banyan.SpawnOption) (banyan.PID, error){
			"stock": func(o banyan.SpawnOption) (banyan.PID, error) {
				ref, err := banyan.SpawnAt[*namedServer](ctx, b.Name(), "named server", o)
				return ref.PID(), err
			},
			"waiter": func(o banyan.SpawnOption) (banyan.PID, error) {
				return banyan.SpawnFunc(ctx, b.Name(), "m", "wait", nil, o)
			},
		} {
			pid, err := spawn(banyan.Name(name))
			if named, _ := b.Whereis(name); err != nil || named != pid {
				t.Errorf("%s is %v, want %v: %v", name, named, pid, err)
			}
			_, err = spawn(banyan.Name(name))
			errorIs(t, err, banyan.ErrNameTaken)
		}
		if n := namedStarts.Load(); n != 1 {
			t.Errorf("the constructor has run %d times", n)
		}
	})
}
