// SPDX-License-Identifier: Apache-2.0

package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// room is a package, or a folder of them, and which other rooms it may import besides the standard library. The longest
// path that fits counts.
type room struct {
	path string // from the root; "" is the root package
	may  []string
	why  string
}

// leaves is internal/ without the rooms below it. Every room may import it.
const leaves = "internal"

// rooms are the layers of the house, from the ground up. Imports point downwards only. The table says what is so: a
// room that has no package, or may import what it does not, fails TestRoomsAreSo.
var rooms = []room{
	{leaves, nil, "the leaves import no other room, so that everything may stand on them"},
	{"", nil, "the runtime knows no network and no wire: it meets package dist through package transport"},
	{"etf", nil, "the term format is of use without the runtime, and shares only the identifiers of internal/term with it"},
	{"internal/codec", []string{"etf"}, "stored values may be Erlang terms"},
	{"internal/itemcodec", []string{"internal/codec", "internal/errclass"}, "it stores an error with its class"},
	{"internal/clockguard", []string{""}, "nodes compare their clocks by calls"},
	{"internal/failure", []string{""}, "it looks inside the errors of the runtime"},
	{"internal/succession", []string{""}, "it marks processes"},
	{"internal/retire", []string{""}, "it is a message for a server"},
	{"internal/leftover", []string{"", "etf"}, "it encodes the casts of a process"},
	{"internal/pace", []string{""}, "its waits use the runtime's latches"},
	{"internal/errclass", []string{"", "internal/failure"}, "it attaches classes to the errors of the runtime"},
	{"internal/pressure", []string{""}, "it measures how long a process waits for its turn"},
	{"backup", nil, "it only defines an interface"},
	{"internal/backupset", []string{"backup"}, "backups are read without a database"},
	{"dist", []string{"", "etf", "internal/errclass"}, "the distribution serves the runtime; what is above it is found through node events and registered names"},
	{"supervisor", []string{""}, behaviours},
	{"app", []string{""}, behaviours},
	{"statem", []string{""}, behaviours},
	{"event", []string{""}, behaviours},
	{"task", []string{""}, behaviours},
	{"ets", []string{"", "internal/codec"}, "tables inside one node need the runtime, and the codec for their files"},
	{"pg", []string{"", "etf"}, middle},
	{"internal/ops", []string{"", "etf", "dist", "supervisor", "ets", "pg", "global", "sysmon"}, "the layers above register with it, so that tools need not link them"},
	{"erlfile", []string{"etf"}, "files of Erlang are terms"},
	{"internal/erltools", []string{"", "etf", "dist", "internal/ops", "rpc"}, "Erlang's tools read a node by rpc"},
	{"pubsub", []string{"", "etf", "pg", "internal/succession", "internal/pace"}, "topics need the runtime and the term format, so that entities and services can use them"},
	{"rpc", []string{"", "etf", "dist", "internal/errclass", "internal/pace"}, middle},
	{"erlio", []string{"", "etf"}, middle},
	{"global", []string{"", "etf", "dist"}, middle},
	{"cluster", []string{"", "internal/ops", "dist", "internal/clockguard", "internal/pace"}, middle},
	{"db", []string{"", "internal/ops", "etf", "supervisor", "internal/codec", "internal/pressure", "internal/pace"}, middle},
	{"db/internal/proof/faults", []string{"", "dist", "cluster", "db", "internal/test"}, "a test program that runs nodes as processes"},
	{"db/internal/proof/planted", []string{"internal/test"}, "it has the bugs that tests inject into the database"},
	{"route", []string{"", "internal/ops", "etf", "supervisor", "internal/errclass", "internal/failure", "internal/leftover", "internal/pace", "internal/retire"}, middle},
	{"roster", []string{"", "internal/ops", "cluster", "supervisor", "internal/codec", "internal/leftover", "internal/pace", "internal/succession"}, "it is part of the first layer, and needs no database"},
	{"place", []string{"", "internal/ops", "etf", "cluster", "db", "route", "supervisor", "internal/clockguard", "internal/codec", "internal/errclass", "internal/failure", "internal/itemcodec", "internal/leftover", "internal/pace", "internal/pressure", leaves}, middle},
	{"workflow", []string{"", "internal/ops", "place", "internal/codec", "internal/errclass", "internal/failure", "internal/itemcodec", "internal/pace"}, "a run is an entity, and its function runs in a job"},
	{"sysmon", []string{"", "dist"}, "alarms are for programs of any size: they need the runtime and the links"},
	{"internal/httpserve", []string{"sysmon", "internal/pace"}, "boot and service share it, so it must not link the database"},
	{"boot", []string{"", "internal/httpserve", "app", "supervisor", "dist", "cluster", "pg", "sysmon", "health", "observer"}, "it starts a node for programs without a database"},
	{"boot/boottest", []string{"", "boot", "banyantest", "cluster"}, "it runs the nodes of boot in tests"},
	{"introspect", []string{"", "internal/ops"}, tools},
	{"health", []string{"", "internal/ops"}, tools},
	{"metrics", []string{"", "dist", "cluster", "internal/ops", "sysmon"}, tools},
	{"observer", []string{"", "ets", "internal/ops", "sysmon"}, tools},
	{"service", []string{"", "internal/ops", "internal/httpserve", "etf", "rpc", "global", "backup", "internal/backupset", "internal/erltools", "internal/failure", "internal/pressure", leaves, "dist", "cluster", "pg", "db", "place", "health", "metrics", "observer", "sysmon", "workflow"}, "it starts what a service is made of"},
	{"registry", []string{"", "place", "service", "internal/failure", "internal/pressure"}, "its keys are entities, and its connections close when a service drains"},
	{"service/servicetest", []string{"", "internal/backupset", "banyantest", "cluster", "db", "place", "service"}, "it runs placed processes in tests"},
	{"internal/seam", []string{"", "place", "service", "internal/codec", "internal/failure"}, "the contrib modules call it"},
	{"banyantest", []string{"", "dist"}, "the test kit stands on public packages and the simulated network"},
	{"test", nil, "the black-box tests of the root package"},
	{"internal/test", []string{everything}, "what only tests and contributors run"},
	{"internal/soak", nil, "a program that runs tests"},
	{"internal/lint", nil, "it reads the code, it does not run it"},
	{"cmd", []string{everything, "cmd/banyan/internal/demo"}, "a program"},
	{"cmd/banyan/internal/demo", []string{everything}, "a program"},
	{"examples", []string{everything}, "programs, for readers"},
}

const (
	everything = "*" // every room that is not in never
	behaviours = "behaviours stand on the runtime alone, so that any one can be left out, and work on one node without a network"
	tools      = "tools get their data from package ops, so that they link no database"
	middle     = "imports point downwards: the runtime and etf, dist, then pg, rpc, erlio, global and cluster, then db and route"
)

// never are the rooms that nobody imports but who names them, with the reason.
var never = map[string]string{
	"cmd":                      "a command is an end: move what is of use to others into a package",
	"cmd/banyan/internal/demo": "the demo is an end: move what is of use to others into a package",
	"examples":                 "examples are an end",
	"banyantest":               "only tests import the test kit; production code must not carry package testing",
	"internal/test":            "only tests import what is for tests",
	"internal/lint":            "rules are an end",
	"internal/soak":            "a program is an end",
}

// forTests are the rooms of never that tests import.
var forTests = []string{"banyantest", "internal/test"}

// roomOf finds a package's room; ok is false for a package nobody has thought of.
func roomOf(rel string) (r room, ok bool) {
	for _, c := range rooms {
		if rel == c.path || (c.path != "" && strings.HasPrefix(rel, c.path+"/")) {
			if !ok || len(c.path) > len(r.path) {
				r, ok = c, true
			}
		}
	}
	return r, ok
}

func (r room) allows(to room) bool {
	if r.path == to.path || to.path == leaves || slices.Contains(r.may, to.path) {
		return true
	}
	return slices.Contains(r.may, everything) && never[to.path] == ""
}

func TestImportDirection(t *testing.T) {
	for _, goos := range []string{"linux", "darwin", "windows"} {
		for _, p := range list(t, goos) {
			if !ours(p.ImportPath) {
				continue
			}
			from, ok := roomOf(p.rel())
			if !ok {
				t.Errorf("%s has no rule.\n\tFix: add it to rooms in internal/lint/imports_test.go: what may it import, and why?", p.ImportPath)
				continue
			}
			for _, imp := range p.Imports {
				if !ours(imp) {
					continue
				}
				if to, ok := roomOf(rel(imp)); ok && !from.allows(to) {
					t.Errorf("(%s) %s imports %s, which it may not: %s.%s\n\tFix: move what both need further down, or let the lower one define an interface."+
						" If it points downwards and is needed, add it to rooms in internal/lint/imports_test.go.",
						goos, p.ImportPath, imp, from.why, because(to))
				}
			}
			for _, imp := range append(p.TestImports, p.XTestImports...) {
				if to, ok := roomOf(rel(imp)); ours(imp) && ok && !slices.Contains(forTests, to.path) && never[to.path] != "" && to.path != from.path && !from.allows(to) {
					t.Errorf("a test of %s imports %s: %s.", p.ImportPath, imp, never[to.path])
				}
			}
		}
	}
}

// TestRoomsAreSo keeps rooms and never to what there is.
func TestRoomsAreSo(t *testing.T) {
	used := map[string]map[string]bool{} // by room, the rooms that it imports
	for _, goos := range []string{"linux", "darwin", "windows"} {
		for _, p := range list(t, goos) {
			if !ours(p.ImportPath) {
				continue
			}
			from, _ := roomOf(p.rel())
			if used[from.path] == nil {
				used[from.path] = map[string]bool{}
			}
			for _, imp := range p.Imports {
				if to, ok := roomOf(rel(imp)); ours(imp) && ok {
					used[from.path][to.path] = true
				}
			}
		}
	}
	const mend = "\n\tFix: take it out of internal/lint/imports_test.go."
	for _, r := range rooms {
		if used[r.path] == nil {
			t.Errorf("rooms has %q, and there is no such package.%s", r.path, mend)
			continue
		}
		for _, to := range r.may {
			if to != everything && !used[r.path][to] {
				t.Errorf("rooms says that %q may import %q, and it does not.%s", r.path, to, mend)
			}
		}
	}
	for path := range never {
		if used[path] == nil {
			t.Errorf("never has %q, and there is no such package.%s", path, mend)
		}
	}
}

func because(to room) string {
	if why := never[to.path]; why != "" {
		return " And " + why + "."
	}
	return ""
}

// TestNoNetwork keeps sockets out of the lower floors, also by way of others.
func TestNoNetwork(t *testing.T) {
	pkgs := list(t, "linux")
	for _, p := range pkgs {
		if !ours(p.ImportPath) {
			continue
		}
		switch r, _ := roomOf(p.rel()); r.path {
		case "", "etf", "supervisor", "app", "statem", "event", "task", "ets":
			for _, bad := range []string{"net", "net/http", "os/exec"} {
				if slices.Contains(p.Deps, bad) {
					t.Errorf("%s depends on %s, by way of %v.\n\tFix: sockets and programs belong into dist or above; take an interface instead.",
						p.ImportPath, bad, via(pkgs, p, bad))
				}
			}
		}
	}
}

// via names the direct imports of p through which it comes to depend on something.
func via(pkgs map[string]pkg, p pkg, on string) (list []string) {
	for _, imp := range p.Imports {
		if imp == on || slices.Contains(pkgs[imp].Deps, on) {
			list = append(list, imp)
		}
	}
	return list
}

// TestGossipOnlyWithCluster: a program that does not use package cluster, or what stands on it, must not carry
// memberlist.
func TestGossipOnlyWithCluster(t *testing.T) {
	const gossip, cluster = "github.com/hashicorp/memberlist", "github.com/banyan-go/banyan/cluster"
	pkgs := list(t, "linux")
	carried := false
	for _, p := range pkgs {
		if !ours(p.ImportPath) || !slices.Contains(p.Deps, gossip) {
			continue
		}
		carried = true
		if p.ImportPath != cluster && !strings.HasPrefix(p.ImportPath, cluster+"/") && !slices.Contains(p.Deps, cluster) {
			t.Errorf("%s depends on %s by way of %v, without package cluster", p.ImportPath, gossip, via(pkgs, p, gossip))
		}
		switch r, _ := roomOf(p.rel()); r.path {
		case "", "etf", "dist", "supervisor", "app", "statem", "event", "task", "ets", "pg", "rpc", "global", "erlio":
			t.Errorf("%s depends on %s, by way of %v.\n\tFix: only what is above cluster may.", p.ImportPath, gossip, via(pkgs, p, gossip))
		}
	}
	if !carried {
		t.Error("nothing depends on memberlist: this test looks for the wrong thing")
	}
}

// TestEnginesOnlyWithDB: a program that does not use package db, or what stands on it, links neither raft nor pebble.
func TestEnginesOnlyWithDB(t *testing.T) {
	const db = "github.com/banyan-go/banyan/db"
	pkgs := list(t, "linux")
	for _, engine := range []string{"go.etcd.io/raft/v3", "github.com/cockroachdb/pebble/v2"} {
		carried := false
		for _, p := range pkgs {
			if !ours(p.ImportPath) || !slices.Contains(p.Deps, engine) {
				continue
			}
			carried = true
			if p.ImportPath != db && !strings.HasPrefix(p.ImportPath, db+"/") && !slices.Contains(p.Deps, db) {
				t.Errorf("%s depends on %s by way of %v, without package db", p.ImportPath, engine, via(pkgs, p, engine))
			}
			switch r, _ := roomOf(p.rel()); r.path {
			case "db", "db/internal/proof/faults", "place", "workflow", "registry", "internal/seam", "service", "service/servicetest", "cmd", "examples", "cmd/banyan/internal/demo", "internal/test":
			default:
				t.Errorf("%s depends on %s, by way of %v.\n\tFix: only db and what is above it may.", p.ImportPath, engine, via(pkgs, p, engine))
			}
		}
		if !carried {
			t.Errorf("nothing depends on %s: this test looks for the wrong thing", engine)
		}
	}
}

// dependency is a row of the table in docs/dependencies.md: | `module` | `where`, `where` | reason |
var dependency = regexp.MustCompile("(?m)^\\| `([^`]+)` \\| ([^|]+) \\| ([^|]+) \\|$")

// TestThirdParty allows modules of others only where docs/dependencies.md says so.
func TestThirdParty(t *testing.T) {
	doc, err := os.ReadFile(filepath.Join(root, "docs", "dependencies.md"))
	if err != nil {
		t.Fatal(err)
	}
	where := map[string][]string{}
	for _, m := range dependency.FindAllStringSubmatch(string(doc), -1) {
		for _, w := range strings.Split(m[2], ",") {
			where[m[1]] = append(where[m[1]], strings.Trim(w, " `"))
		}
	}
	const mend = "\n\tFix: add a row to the table in docs/dependencies.md with the reason, or do without."
	pkgs := list(t, "linux")
	for _, p := range pkgs {
		if !ours(p.ImportPath) {
			continue
		}
		for _, imp := range slices.Concat(p.Imports, p.TestImports, p.XTestImports) {
			if q := pkgs[imp]; ours(imp) || imp == "C" || q.Standard || q.Module == nil && !strings.Contains(strings.Split(imp, "/")[0], ".") {
				continue
			}
			mod := moduleOf(imp, where)
			if mod == "" {
				t.Errorf("%s imports %s, of a module that is not in docs/dependencies.md.%s", p.ImportPath, imp, mend)
				continue
			}
			if !slices.ContainsFunc(where[mod], func(w string) bool { return p.rel() == w || strings.HasPrefix(p.rel(), w+"/") }) {
				t.Errorf("%s imports %s, which is allowed in %v only.%s", p.ImportPath, imp, where[mod], mend)
			}
		}
	}
	for _, mod := range direct(t) {
		if where[mod] == nil {
			t.Errorf("go.mod requires %s, which is not in docs/dependencies.md.%s", mod, mend)
		}
		delete(where, mod)
	}
	for mod := range where {
		t.Errorf("docs/dependencies.md lists %s, which go.mod does not require.\n\tFix: remove the row.", mod)
	}
}

func moduleOf(imp string, known map[string][]string) (mod string) {
	for m := range known {
		if (imp == m || strings.HasPrefix(imp, m+"/")) && len(m) > len(mod) {
			mod = m
		}
	}
	return mod
}

// direct are the modules that go.mod requires for ourselves.
func direct(t *testing.T) (mods []string) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	in := false
	for _, line := range strings.Split(string(b), "\n") {
		f := strings.Fields(line)
		switch {
		case len(f) >= 2 && f[0] == "require" && f[1] == "(":
			in = true
		case len(f) == 1 && f[0] == ")":
			in = false
		case strings.HasSuffix(line, "// indirect"):
		case in && len(f) >= 2:
			mods = append(mods, f[0])
		case len(f) >= 3 && f[0] == "require":
			mods = append(mods, f[1])
		}
	}
	return mods
}
