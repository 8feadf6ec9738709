// SPDX-License-Identifier: Apache-2.0

package place

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/banyan-go/banyan"
)

func TestEvictCount(t *testing.T) {
	for _, c := range []struct {
		load             float64
		candidates, want int
	}{
		{0.55, 10_000, 3637},
		{0.625, 1100, 100},
		{0.625, 900, 0},
		{0.9, 900, 450},
		{5, 1, 1},
		{5, 0, 0},
	} {
		if n := evictCount(c.load, c.candidates); n != c.want {
			t.Errorf("%+v: got %d", c, n)
		}
	}
}

func TestKnownEntitiesShareOneLimit(t *testing.T) {
	const budget = 200 << 20
	var limit knownLimit
	kinds := make([]knownEntities, 10)
	for i := range kinds {
		limit.include(&kinds[i])
	}
	limit.resize(budget)
	random, hot := rand.New(rand.NewPCG(1, 2)), &kinds[0]
	hot.put(&knownEntity{key: "hot"})
	for i := range 100_000 {
		kinds[random.IntN(len(kinds))].put(&knownEntity{key: strconv.Itoa(i)})
		if i%1000 != 0 {
			continue
		}
		hot.slot("hot").Store(nil)
		if _, there := hot.get("hot"); !there {
			t.Fatalf("a key in use was dropped after %d others", i)
		}
		n := 0
		for k := range kinds {
			n += len(kinds[k].young) + len(kinds[k].old)
		}
		if n*knownSize > budget/knownShare {
			t.Fatalf("%d keys are cached", n)
		}
	}
}

func TestExitedEntityLeavesTheCache(t *testing.T) {
	var limit knownLimit
	var k knownEntities
	limit.include(&k)
	e := &knownEntity{key: "a", pid: banyan.PID{Node: "new"}}
	k.put(e)
	k.remove("a", banyan.PID{Node: "old"})
	if _, there := k.get("a"); !there {
		t.Error("the exit of an earlier process removed the entry")
	}
	k.remove("a", e.pid)
	if left, _ := k.get("a"); left != nil || !e.gone.Load() {
		t.Error("the entry is still in use")
	}
}
