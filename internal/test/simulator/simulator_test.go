// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// fixedSeeds is the number of seeds, from 1, that TestSeeds runs.
const fixedSeeds = 4

// engineSeeds together have every fault of the engine, and both kinds of restore.
var engineSeeds = []uint64{117, 461, 468}

// TestSeeds checks all oracles on the first seeds, which use the built-in database.
func TestSeeds(t *testing.T) {
	for seed := uint64(1); seed <= fixedSeeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if seed > 1 {
				needs.Time(t)
			}
			t.Parallel()
			checkSeed(t, seed)
		})
	}
}

// TestEngineSeeds checks all oracles on the path of a service on PostgreSQL.
func TestEngineSeeds(t *testing.T) {
	needs.Time(t)
	for _, seed := range engineSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			checkSeed(t, seed)
		})
	}
}

func checkSeed(t *testing.T, seed uint64) {
	report := mustRun(t, self, Generate(seed))
	if found := report.Violations; len(found) > 0 {
		t.Errorf("shrink it with -run TestShrink -seed %d:\n%s%.4000s", seed, describe(found), report.Output)
	}
	if report.Executions == 0 {
		t.Error("no program has run")
	}
}

// TestFixedSeedsCoverBothStores notices a change to the generator after which engineSeeds must be chosen again.
func TestFixedSeedsCoverBothStores(t *testing.T) {
	for seed := uint64(1); seed <= fixedSeeds; seed++ {
		if Generate(seed).Engine {
			t.Errorf("seed %d of TestSeeds does not use the built-in database", seed)
		}
	}
	missing := append(slices.Clone(engineActions), restoreKeysCommand, restoreClusterCommand)
	for _, seed := range engineSeeds {
		s := Generate(seed)
		if !s.Engine {
			t.Errorf("seed %d of engineSeeds does not use the engine", seed)
		}
		missing = slices.DeleteFunc(missing, s.does)
	}
	if len(missing) > 0 {
		t.Errorf("engineSeeds lack %q: find seeds with -run TestSearch -engine -doing ACTION", missing)
	}
}

func storedScenarios(t *testing.T, dir string) map[string]*Scenario {
	paths, err := filepath.Glob(filepath.Join("testdata", dir, "*.json"))
	if err != nil {
		t.Fatal(err)
	}
	byName := map[string]*Scenario{}
	for _, path := range paths {
		s, err := ReadScenario(path)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		byName[strings.TrimSuffix(filepath.Base(path), ".json")] = s
	}
	return byName
}

// TestFixed runs the scenarios of bugs that have been fixed.
func TestFixed(t *testing.T) {
	needs.Nightly(t)
	scenarios := storedScenarios(t, "fixed")
	if len(scenarios) == 0 {
		t.Fatal("testdata/fixed has no scenario")
	}
	for name, s := range scenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if report := mustRun(t, self, s); len(report.Violations) > 0 {
				t.Errorf("\n%v\n%s%.4000s", s, describe(report.Violations), report.Output)
			}
		})
	}
}

func TestScenarioDependsOnlyOnSeed(t *testing.T) {
	for seed := range uint64(50) {
		s := Generate(seed)
		if again := Generate(seed); string(again.JSON()) != string(s.JSON()) {
			t.Fatalf("seed %d gives two scenarios", seed)
		}
		if read := s.clone(); read.String() != s.String() {
			t.Fatalf("seed %d is stored as another scenario", seed)
		}
	}
}

// TestEverythingIsGenerated checks that the generator uses all that the interpreter can do.
func TestEverythingIsGenerated(t *testing.T) {
	missing := map[string]bool{}
	addWords(missing, slices.Concat(turnVerbs, jobVerbs, flowVerbs)...)
	addWords(missing, allVias...)
	addWords(missing, allShapes...)
	addWords(missing, allFlags...)
	addWords(missing, allOutcomes...)
	addWords(missing, optionNames()...)
	onStore := func(s *Scenario, action string) string { return fmt.Sprintf("%s (engine: %v)", action, s.Engine) }
	for _, action := range slices.Concat(slices.Collect(maps.Keys(faults)), slices.Collect(maps.Keys(commands))) {
		for _, s := range []*Scenario{{}, {Engine: true}} {
			if !s.lacks(action) {
				missing[onStore(s, action)] = true
			}
		}
	}
	for seed := range uint64(400) {
		s := Generate(seed)
		if err := s.validate(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		delete(missing, string(s.First.Shape))
		for _, setting := range s.Settings {
			delete(missing, setting.Option)
		}
		for a := range s.actions() {
			delete(missing, onStore(s, a.Do))
		}
		for op := range s.ops() {
			delete(missing, string(op.Do))
			delete(missing, string(op.Via))
			for _, f := range op.Flags {
				delete(missing, string(f))
			}
			for _, o := range op.Outcomes {
				delete(missing, string(o))
			}
		}
	}
	delete(missing, string(Success)) // it is what follows the script
	if len(missing) > 0 {
		t.Errorf("never generated: %q", slices.Sorted(maps.Keys(missing)))
	}
}

func addWords[T ~string](to map[string]bool, words ...T) {
	for _, word := range words {
		to[string(word)] = true
	}
}

func TestMistakesInScenariosAreRefused(t *testing.T) {
	const valid = `{"nodes":3,"settings":[{"on":"mail","option":"Limit","n":1}],"steps":[
		{"at":"1s","program":{"id":1,"do":"call","to":"account/k0","body":[
			{"id":2,"do":"enqueue","to":"mail","flags":["named"],"outcomes":["temporary"]}]}},
		{"at":"2s","action":{"do":"move","on":"hub"}}]}`
	if err := must(parseScenario([]byte(valid))).validate(); err != nil {
		t.Fatal(err)
	}
	for right, wrong := range map[string]string{
		`"nodes":3`: `"nodes":0`, `"on":"mail"`: `"on":"mial"`, "Limit": "Limits", `"call"`: `"remind"`, "account/k0": "account",
		`"id":2`: `"id":1`, `"to":"mail"`: `"to":"sms"`, "named": "nmed", "temporary": "temporry", "move": "mov", "hub": "hug",
		`"do":"move"`: `"do":"failover"`,
	} {
		if must(parseScenario([]byte(strings.Replace(valid, right, wrong, 1)))).validate() == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}

// TestShrinkKeepsOnlyWhatFails shrinks with a failure that needs a reminder and any command.
func TestShrinkKeepsOnlyWhatFails(t *testing.T) {
	fails := func(s *Scenario) bool {
		reminds := slices.ContainsFunc(slices.Collect(s.ops()), func(op *Op) bool { return op.Do == Remind })
		return reminds && len(s.Steps) > s.Programs()
	}
	tried := 0
	for seed := uint64(1); tried < 3; seed++ {
		s := Generate(seed)
		if !fails(s) {
			continue
		}
		tried++
		short := Shrink(s, "", fails, func() bool { return true })
		if ops := slices.Collect(short.ops()); !fails(short) || len(short.Steps) != 2 || len(ops) > maxDepth+1 || len(short.Settings) > 0 {
			t.Errorf("seed %d shrinks to\n%v", seed, short)
		}
	}
}
