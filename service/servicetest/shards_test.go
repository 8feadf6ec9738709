// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// wantShards compares the shards that run on the given nodes, by kind.
func wantShards(t *testing.T, c *servicetest.Cluster, want map[string]int, nodes ...int) {
	t.Helper()
	got := map[string]int{}
	for _, node := range nodes {
		for _, kind := range friend.Of[place.Placer]().Entities(c.Service(node).Placer, c.On(node), 0) {
			got[kind.Kind] += kind.Shards
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("got the shards %v, want %v", got, want)
	}
}

func wantItems(t *testing.T, ctx context.Context, carts *place.Kind[*oldCart], add, want int) {
	t.Helper()
	if r, err := banyan.Call(ctx, carts.Of(key), oldAdd{add}); err != nil || r.Items != want {
		t.Errorf("got %+v, %v, want %d items", r, err, want)
	}
}

func TestFewShardsAppliesToEveryKind(t *testing.T) {
	placed := []place.Placed{
		place.Entities("default", startOldCart, place.Saved()),
		place.Entities("two", startOldCart, place.Unsaved(), place.Shards(2)),
		place.Entities("fifty", startOldCart, place.Unsaved(), place.Shards(50)),
		registry.New[*oldCart]("socket"),
		workflow.Define("nothing", func(*workflow.Run, int) (int, error) { return 0, nil }),
	}
	want := map[string]int{"default": 8, "two": 2, "fifty": 10, "socket": 8, "banyan_workflow": 8, "banyan_jobs": 8}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		wantShards(t, c, want, 0)
	}, append(placed, servicetest.FewShards())...)

	maps.Copy(want, map[string]int{"default": 256, "fifty": 50, "socket": 256, "banyan_workflow": 256})
	servicetest.Run(t, 1, func(c *servicetest.Cluster) { wantShards(t, c, want, 0) }, placed...)
}

func TestFewShardsLastsAsLongAsTheCluster(t *testing.T) {
	carts, next := declare[oldCart](256), declare[oldCart](256)
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		wantItems(t, c.On(0), carts, 1, 1)
		shard := carts.ShardOf(key)
		c.Kill(0)
		if got := carts.ShardOf(key); got != shard {
			t.Errorf("ShardOf returns %d after the last caller's node was killed, want %d", got, shard)
		}
		if err := c.Restart(0); err != nil {
			t.Error(err)
		}
		added := c.Add()
		wantItems(t, c.Dial("cli@sim"), carts, 1, 2)

		for _, shards := range []int{8, 64} { // production refuses both
			wantText(t, fmt.Sprint(c.Update(1, declare[oldCart](shards))),
				fmt.Sprintf("Shards is %d here, but its states are stored in 256 shards", shards))
		}
		if err := c.Update(1, next); err != nil {
			t.Error(err)
		}
		c.Move(next, key, 1)
		wantItems(t, c.On(1), next, 1, 3)
		wantShards(t, c, map[string]int{"cart": 8}, 0, 1, 2, added)
	}, carts, servicetest.FewShards())
}

func TestFewShardsCanBeRaised(t *testing.T) {
	carts, raised := declare[oldCart](16), declare[oldCart](32)
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		wantItems(t, c.On(0), carts, 1, 1)
		if _, err := place.At(c.Service(0).Node.Name()).Reshard(c.On(0), "cart", 32); err != nil {
			t.Error(err)
		}
		c.Pass(time.Minute)
		for _, build := range []*place.Kind[*oldCart]{carts, raised} {
			if err := c.Update(0, build); err != nil {
				t.Error(err)
				return
			}
			wantItems(t, c.On(0), build, 0, 1)
			wantShards(t, c, map[string]int{"cart": 32}, 0)
		}
	}, carts, servicetest.FewShards())
}

// backUpCart returns a backup in which the cart of key has one item.
func backUpCart(t *testing.T, carts *place.Kind[*oldCart], more ...place.Placed) []byte {
	var backup bytes.Buffer
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		wantItems(t, c.On(0), carts, 1, 1)
		if err := c.Service(0).DB.Backup(c.On(0), &backup); err != nil {
			t.Error(err)
		}
	}, append(more, carts)...)
	return backup.Bytes()
}

func restoreAtStart(backup []byte) service.Option {
	return service.Before(func(ctx context.Context, s *service.Service) (service.Running, error) {
		return nil, s.DB.Restore(ctx, bytes.NewReader(backup))
	})
}

func TestFewShardsKeepsTheShardsOfABackup(t *testing.T) {
	carts := declare[oldCart](32)
	for shards, backup := range map[int][]byte{32: backUpCart(t, carts), 8: backUpCart(t, carts, servicetest.FewShards())} {
		servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
			wantItems(t, c.On(0), carts, 0, 1)
			wantShards(t, c, map[string]int{"cart": shards}, 0)
		}, carts, restoreAtStart(backup), servicetest.FewShards())
	}
}

func TestBackupWithFewShardsNeedsFewShards(t *testing.T) {
	if !inChild() {
		wantText(t, runChild(t), "Shards is 32 here, but its states are stored in 8 shards")
		return
	}
	carts := declare[oldCart](32)
	backup := backUpCart(t, carts, servicetest.FewShards())
	servicetest.RunService(t, 1, func(*servicetest.Cluster) {}, carts, restoreAtStart(backup))
}

func TestRehearseWithFewShards(t *testing.T) {
	needs.Time(t)
	carts := declare[oldCart](32)
	backup := filepath.Join(t.TempDir(), "backup")
	if err := os.WriteFile(backup, backUpCart(t, carts), 0o600); err != nil {
		t.Fatal(err)
	}
	servicetest.Rehearse(t, backup, 61*time.Second, func(c *servicetest.Cluster) {
		wantItems(t, c.On(0), carts, 0, 1)
		wantShards(t, c, map[string]int{"cart": 32, "new": 8}, 0, 1, 2)
	}, []any{carts, place.Entities("new", startOldCart, place.Unsaved()), servicetest.FewShards()})
}

func TestEveryDeployWithFewShards(t *testing.T) {
	needs.Time(t)
	t.Setenv("BANYAN_CRASH", "#1")
	current, next := declare[oldCart](256), declare[oldCart](256)
	servicetest.EveryDeploy(t, func(c *servicetest.Cluster) {
		_, _ = banyan.Call(c.On(0), current.Of(key), oldAdd{1}) // the deploy fails it
	}, func(c *servicetest.Cluster) error {
		wantShards(t, c, map[string]int{"cart": 8}, 0, 1, 2)
		return nil
	}, []any{current}, []any{next, servicetest.FewShards()})
}
