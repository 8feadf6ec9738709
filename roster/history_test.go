// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/inject"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/roster"
)

var (
	firstSeed = flag.Uint64("first-seed", 1, "the `seed` of the first history")
	seedCount = flag.Uint64("seeds", 12, "the `number` of histories")
)

// fate is what the test knows about a key.
type fate uint8

const (
	present fate = iota
	removed
	unknown // a write has failed, or all nodes that had it may be gone
)

// history is one run of random operations and faults.
type history struct {
	*world
	r    *rand.Rand
	cuts bool // it has partitions and pauses, so keys may run twice

	fates    map[string]fate
	cut      bool            // a cut has not healed, or the nodes may not have merged since
	unmerged []string        // keys that were written since the cut
	veterans map[string]bool // nodes that have all writes from before the cut
	lost     []string        // nodes that are not running
}

// TestHistories runs joins, kills, drains, crashes and changes of the set, and with even seeds also pauses and
// partitions. In the end each key has one process, which every node reaches. With odd seeds it never has two.
func TestHistories(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			simulate(t, seed, five[:3+r.IntN(3)], func(w *world) {
				h := &history{world: w, r: r, cuts: seed%2 == 0, fates: map[string]fate{}}
				h.run()
			})
		})
	}
}

func (h *history) run() {
	h.setConstructor(func(_ *banyan.Self, key string) error {
		pass(time.Duration(len(key)%3) * 100 * time.Millisecond)
		return nil
	})
	h.fill(30)
	for i := range 30 {
		h.fates[fmt.Sprint("k", i)] = present
	}
	h.heal()
	steps := []func(){h.addKey, h.addKey, h.removeKey, h.removeKey, h.crashKey, h.joinNode, h.joinNode, h.loseNode, h.loseNode}
	if h.cuts {
		steps = append(steps, h.partition, h.pause, h.cutOneLink, h.heal, h.splitHealthy)
	}
	for range 30 {
		pick(h.r, steps)()
		pass(pick(h.r, []time.Duration{0, 0, 3 * time.Millisecond, 100 * time.Millisecond, time.Second, 5 * time.Second}))
	}
	h.heal()
	h.applyRemedy()
	h.expectConvergence()
	if !h.cuts {
		h.expectNoOverlap()
	}
}

func pick[T any](r *rand.Rand, list []T) T { return list[r.IntN(len(list))] }

func (h *history) anyNode() string { return pick(h.r, h.names()) }
func (h *history) anyKey() string  { return pick(h.r, slices.Sorted(maps.Keys(h.fates))) }

func (h *history) wrote(key string, result fate, err error) {
	h.t.Logf("write %s: %v", key, err)
	h.fates[key] = result
	if err != nil {
		h.fates[key] = unknown
	}
	if h.cut {
		h.unmerged = append(h.unmerged, key)
	}
}

func (h *history) addKey() {
	key := fmt.Sprint("k", len(h.fates))
	h.wrote(key, present, h.jobs.Add(h.on(h.anyNode()), key, job{}))
}

func (h *history) removeKey() {
	key := h.anyKey()
	if h.fates[key] != present {
		return
	}
	err := h.jobs.Remove(h.on(h.anyNode()), key)
	if errors.Is(err, roster.ErrNotFound) && !h.cut {
		h.t.Fatal(err)
	}
	h.wrote(key, removed, err)
}

func (h *history) crashKey() {
	_ = banyan.Cast(banyan.Within(h.on(h.anyNode()), time.Millisecond), h.jobs.Of(h.anyKey()), crash{}) // it may not run
}

func (h *history) joinNode() {
	name := fmt.Sprintf("n%d@sim", len(h.started))
	if len(h.lost) > 0 && !h.cut && h.r.IntN(2) == 0 { // during a cut, its predecessor could be taken for alive
		name, h.lost = h.lost[0], h.lost[1:]
	} else if len(h.nodes) >= 6 {
		return
	}
	h.t.Log("join", name)
	h.join(name)
}

func (h *history) loseNode() {
	name := h.anyNode()
	if h.veterans[name] && len(h.veterans) == 1 {
		h.heal()
	}
	if len(h.nodes) == 1 {
		return
	}
	for _, key := range h.unmerged {
		h.fates[key] = unknown
	}
	delete(h.veterans, name)
	h.lost = append(h.lost, name)
	how := h.r.IntN(3)
	h.t.Log([]string{"kill", "power off", "drain"}[how], name)
	switch how {
	case 0:
		h.kill(name)
	case 1:
		h.powerOff(name)
	default:
		err := h.leave(name)
		if !h.cuts && len(h.lost) == 1 && len(h.started) == len(h.nodes)+1 { // a minority cannot hand over
			h.check(err)
		}
	}
}

func (h *history) partition() {
	h.cut = true
	names := h.names()
	h.r.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	size := h.r.IntN(len(names)/2 + 1)
	h.t.Log("partition", names[:size], "from", names[size:])
	for _, a := range names[:size] {
		for _, b := range names[size:] {
			h.sim.Partition(a, b)
		}
	}
}

// splitHealthy partitions a cluster that has no other fault. The side that must lose stops all its keys before the
// other starts them, and none of its processes is left after the heal.
func (h *history) splitHealthy() {
	h.heal()
	h.applyRemedy()
	names := h.names()
	if len(names) == 1 {
		return
	}
	lowest := names[0]
	h.r.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	size := 1 + h.r.IntN(len(names)/2)
	losers, winners := names[:size], names[size:]
	if len(losers) == len(winners) && slices.Contains(losers, lowest) {
		losers, winners = winners, losers
	}
	h.t.Log("split", losers, "from", winners)
	count, stale := len(h.processesOn(names...)), h.processesOn(losers...)
	h.mu.Lock()
	h.overlaps = nil // those of earlier pauses
	h.mu.Unlock()
	h.split(losers, winners)
	pass(pick(h.r, []time.Duration{takeover, 30 * time.Second}))
	if lost, won := len(h.processesOn(losers...)), len(h.processesOn(winners...)); lost > 0 || won != count {
		h.t.Fatalf("of %d keys, the losers run %d and the winners %d", count, lost, won)
	}
	h.heal()
	h.expectExited(stale)
	h.expectNoOverlap()
}

func (h *history) cutOneLink() {
	if a, b := h.anyNode(), h.anyNode(); a != b {
		h.cut = true
		h.t.Log("cut", a, "from", b)
		pick(h.r, []func(a, b string){h.sim.Partition, h.sim.Drop, h.sim.Reset})(a, b)
	}
}

// pause stalls the network and the agent of a node. Its timers continue, since all nodes share the virtual clock.
func (h *history) pause() {
	name := h.anyNode()
	calm, starts := !h.cut && len(h.lost) == 0 && len(h.veterans) == len(h.nodes), h.startsOn(name)
	starts += h.runningOn(name) // it starts these again if it has given way
	agent, _ := h.nodes[name].node.Whereis("banyan_roster_jobs")
	h.cut = true
	h.t.Log("pause", name)
	h.sim.Isolate(name)
	h.check(banyan.Suspend(h.on(name), agent))
	pass(pick(h.r, []time.Duration{500 * time.Millisecond, 2 * time.Second, 10 * time.Second}))
	h.check(banyan.Resume(h.on(name), agent))
	h.sim.HealAll()
	pass(5 * time.Second)
	if started := h.startsOn(name) - starts; calm && started > 5 { // a few of its own keys may have been starting
		h.t.Fatalf("%s has started %d keys after its pause", name, started)
	}
}

func (h *history) heal() {
	h.t.Log("heal")
	h.sim.HealAll()
	pass(20 * time.Second)
	h.cut, h.unmerged = false, nil
	h.veterans = map[string]bool{}
	for name := range h.nodes {
		h.veterans[name] = true
	}
}

// applyRemedy does what the error says if most nodes were lost at once.
func (h *history) applyRemedy() {
	for _, name := range h.names() {
		err := h.jobs.Add(h.on(name), "k0", job{})
		if err == nil {
			h.fates["k0"] = present
		}
		if err != nil && strings.Contains(err.Error(), "banyan node forget") {
			h.t.Log("forget", h.lost, "on", name)
			for _, lost := range h.lost {
				_ = h.nodes[name].members.Forget(banyan.Atom(lost)) // it may have left
			}
			pass(10 * time.Second)
		}
	}
	pass(5 * time.Second)
}

func (h *history) expectConvergence() {
	first, err := h.jobs.List(h.on(h.names()[0]))
	h.check(err)
	placement := h.placement(len(first))
	for key, fate := range h.fates {
		if _, runs := placement[key]; fate != unknown && runs != (fate == present) {
			h.t.Errorf("%s runs: %v", key, runs)
		}
	}
	for _, name := range h.names() {
		list, err := h.jobs.List(h.on(name))
		h.check(err)
		if !slices.EqualFunc(list, first, func(a, b roster.Entry[job]) bool { return a.Key == b.Key && a.PID == b.PID }) {
			h.t.Fatalf("%s lists %v, and another node %v", name, list, first)
		}
		for key, node := range placement {
			got, err := banyan.Call(h.on(name), h.jobs.Of(key), describe{})
			if err != nil || got.Node != node {
				h.t.Fatalf("%s calls %s: %v, %v", name, key, got, err)
			}
		}
	}
}

var bugs = inject.Switched{
	"start next to the old process": {
		File:    "roster/child.go",
		Correct: "case !heldElsewhere:",
		Broken:  "case BUG || !heldElsewhere:",
	},
	"keep a key that has moved": {
		File:    "roster/stop.go",
		Correct: "case s.ownerRun.Ready:",
		Broken:  "case !BUG && s.ownerRun.Ready:",
	},
	"stop before the fence": {
		File:    "roster/stop.go",
		Correct: "t.fenced,",
		Broken:  "t.fenced || BUG,",
	},
	"start without the parcel": {
		File:    "roster/parcel.go",
		Correct: "if p.answers() && p.runs[key].Parcel {",
		Broken:  "if !BUG && p.answers() && p.runs[key].Parcel {",
	},
	"start next to the old goroutines": {
		File:    "roster/stop.go",
		Correct: "left > 0 &&",
		Broken:  "left > 0 && !BUG &&",
	},
	"leave the state behind": {
		File:    "roster/state.go",
		Correct: "if err == nil && c.attempt == t",
		Broken:  "if !BUG && err == nil && c.attempt == t",
	},
	"drop the fields of another build": {
		File:    "roster/state.go",
		Correct: "if errors.Is(err, codec.ErrAmbiguous) {",
		Broken:  "if BUG || errors.Is(err, codec.ErrAmbiguous) {",
	},
	"remove an idle key that has casts": {
		File:    "roster/demand.go",
		Correct: "hasCasts := ",
		Broken:  "hasCasts := !BUG && ",
	},
	"never drop a missing node": {
		File:    "roster/view.go",
		Correct: "return elected &&",
		Broken:  "return !BUG && elected &&",
	},
	"let both halves win": {
		File:    "roster/view.go",
		Correct: "return v.bothSides ||",
		Broken:  "return BUG || v.bothSides ||",
	},
	"keep running when cut off": {
		File:    "roster/giveway.go",
		Correct: "if !a.bothSides &&",
		Broken:  "if !BUG && !a.bothSides &&",
	},
	"lose a removal in a merge": {
		File:    "roster/internal/replica/replica.go",
		Correct: "return other.Clock.has(v.Dot) && !kept",
		Broken:  "return other.Clock.has(v.Dot) && !kept && !BUG",
	},
}

// finders has the test that must find the bugs of a file, unless that is TestHistories.
var finders = map[string]string{
	"roster/stop.go":   "TestHandoverHistories",
	"roster/parcel.go": "TestHandoverHistories",
	"roster/state.go":  "TestFaultHistories",
	"roster/demand.go": "TestMessagesRaceWithIdleStops",
}

func TestHistoriesFindInjectedBugs(t *testing.T) {
	needs.Time(t)
	binary := bugs.Compile(t)
	for name, bug := range bugs {
		test := cmp.Or(finders[bug.File], "TestHistories")
		run := exec.Command(binary, "-test.run", "^"+test+"$", "-test.failfast", "-seeds", "100")
		run.Env = append(os.Environ(), inject.Switch(name))
		if out, _ := run.CombinedOutput(); !strings.Contains(string(out), "--- FAIL: "+test+"/") {
			t.Errorf("%q was not found:\n%s", name, out)
		}
	}
}
