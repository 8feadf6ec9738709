// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

func init() {
	banyan.RegisterCall[openWallet]("entity_test_open_wallet")
	banyan.RegisterCall[walletOwner]("entity_test_wallet_owner")
}

type wallet struct {
	Owner   string
	Serial  uint64
	Total   *big.Int
	Opened  time.Time
	Tags    map[string]int
	Entries place.Map[int64, string]
	Photo   []byte
}

type openWallet struct{ Owner string }

func (m openWallet) Call(w *wallet, _ *banyan.Self) (bool, error) {
	w.Owner, w.Serial, w.Total = m.Owner, math.MaxUint64, new(big.Int).Lsh(big.NewInt(1), 100)
	w.Opened, w.Tags, w.Photo = time.Date(2030, 1, 2, 3, 4, 5, 6, time.UTC), map[string]int{"<é>": 1}, []byte{0, 255}
	w.Entries.Set(math.MaxInt64, "last")
	return true, nil
}

type walletOwner struct{}

func (walletOwner) Call(w *wallet, _ *banyan.Self) (string, error) { return w.Owner, nil }

// walletNode is a cluster of one node with the kind "wallet".
type walletNode struct {
	*testCluster
	name    string
	ctx     context.Context
	db      *db.DB
	placer  *place.Placer
	wallets *place.Kind[*wallet]
}

func newWalletNode(t *testing.T, name string) *walletNode {
	n := &walletNode{testCluster: newTestCluster(t, name), name: name}
	n.ctx = n.nodes[name].Context(t.Context())
	var err error
	n.db, err = db.Start(n.ctx, n.nodes[name], db.Options{Expect: []banyan.Atom{banyan.Atom(name)}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.placer.Close()
		n.db.Close()
	})
	n.startPlacer()
	return n
}

func (n *walletNode) startPlacer() {
	n.wallets = place.Entities("wallet", func(context.Context, *banyan.Self) (*wallet, error) { return &wallet{}, nil },
		place.Transactional(), place.Shards(3), place.Index("owner", func(w *wallet) (string, bool) { return w.Owner, true }))
	var err error
	n.placer, err = place.Start(n.ctx, n.c[n.name], n.db, n.wallets)
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *walletNode) open(keys ...string) {
	for _, key := range keys {
		if _, err := banyan.Call(n.ctx, n.wallets.Of(key), openWallet{"ann"}); err != nil {
			n.t.Fatal(err)
		}
	}
}

// entity runs a subcommand, and checks its exit code and that want is in its output or error.
func (n *walletNode) entity(stdin io.Reader, code int, want string, args ...string) (stdout, stderr string) {
	n.t.Helper()
	var out, log bytes.Buffer
	c := root()
	c.SetIn(stdin)
	c.SetOut(&out)
	c.SetErr(&log)
	c.SetArgs(append(append([]string{"entity"}, args...), "--node", n.name, "--epmd-port", fmt.Sprint(n.port),
		"--cookie-file", n.cookie))
	err := c.ExecuteContext(n.t.Context())
	if err != nil {
		fmt.Fprintln(&log, "banyan:", err)
	}
	all := out.String() + log.String()
	n.t.Logf("entity %q\n%.500s", args, all)
	if exitCode(err) != code || !strings.Contains(all, want) || strings.Contains(all, "\x1b") {
		n.t.Errorf("entity %q: exit code %d, want %d and %q", args, exitCode(err), code, want)
	}
	return out.String(), log.String()
}

func TestEntityKeysAndIndexes(t *testing.T) {
	needs.Time(t)
	n := newWalletNode(t, "a@127.0.0.1")
	n.entity(nil, 0, "[]\n", "keys", "wallet", "--json")
	n.open("b2", "a\x1b[2J", "b1", `"q"`)
	n.entity(nil, 0, `"\"q\""`+"\n"+`"a\x1b[2J"`+"\nb1\nb2\n", "keys", "wallet")
	n.entity(nil, 0, "[\n  \"b1\"\n]\n", "keys", "wallet", "--prefix", "b", "--limit", "1", "--json")
	n.entity(nil, 0, `"a\u001b[2J"`+"\n", "keys", "wallet", "-o", "jsonl")
	n.entity(nil, 0, "4\n", "keys", "wallet", "--count")
	n.entity(nil, 0, "2\n", "keys", "wallet", "--count", "--prefix", "b")
	n.entity(nil, exitUsage, "--limit", "keys", "wallet", "--limit", "-1")
	n.entity(nil, exitNotFound, "unknown kind", "keys", "purse")
	n.entity(nil, 0, "owner", "indexes", "wallet")
	n.entity(nil, exitNotFound, "unknown kind", "indexes", "purse")

	var b strings.Builder
	err := indexTable([]ops.IndexStatus{{Name: "a"}, {Name: "b", Missing: 1, Shards: 3}}).print(&b, format{name: "table"})
	if err != nil || !strings.Contains(b.String(), "complete") || !strings.Contains(b.String(), "2 of 3 shards") {
		t.Error(b.String(), err)
	}
}

func TestEntityStateAndSet(t *testing.T) {
	needs.Time(t)
	n := newWalletNode(t, "a@127.0.0.1")
	n.open("w")
	state, log := n.entity(nil, 0, `"Serial": 18446744073709551615`, "state", "wallet/w")
	version := strings.TrimSpace(strings.TrimPrefix(log, "version "))
	out, _ := n.entity(nil, 0, `"reminders": []`, "state", "wallet", "w", "-o", "json")
	var stored storedJSON
	if err := json.Unmarshal([]byte(out), &stored); err != nil || stored.Version != version || stored.Changed == nil {
		t.Errorf("%v: %s", err, out)
	}
	n.entity(nil, exitNotFound, "no stored state", "state", "wallet/absent")

	edited := strings.Replace(state, "ann", "bob", 1)
	file := filepath.Join(t.TempDir(), "state.json")
	saved := inUTF16(binary.LittleEndian, byteOrderMark+strings.ReplaceAll(edited, "\n", "\r\n"))
	if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
		t.Fatal(err)
	}
	n.entity(nil, exitUsage, "exactly one", "set", "wallet/w", file)
	n.entity(nil, exitUsage, "exactly one", "set", "wallet/w", file, "--force", "--if-version", version)
	n.entity(nil, exitUsage, "invalid --if-version", "set", "wallet/w", file, "--if-version", "")
	n.entity(nil, exitFailed, "use --if-version or --force", "set", "wallet/w", file, "--create")
	next, _ := n.entity(nil, 0, "", "set", "wallet", "w", file, "--if-version", version)
	n.entity(nil, 0, next, "state", "wallet/w", "-o", "name")
	n.entity(nil, 0, edited, "state", "wallet/w")
	if owner, err := banyan.Call(n.ctx, n.wallets.Of("w"), walletOwner{}); owner != "bob" {
		t.Errorf("owner = %q, %v; want bob", owner, err)
	}
	in := strings.NewReader
	n.entity(in(state), exitFailed, "read it again", "set", "wallet/w", "--if-version", version)
	n.entity(in(state), exitFailed, "does not exist", "set", "wallet/absent", "--if-version", version)
	n.entity(in(`{"Ownr":"x"}`), exitFailed, "Ownr", "set", "wallet/w", "-", "--force")
	n.entity(in("{\n\"Owner\" 1}"), exitFailed, "line 2", "set", "wallet/w", "--force")
	n.entity(in("{\n\"Owner\":\"\xe9\"}"), exitFailed, "line 2: invalid text", "set", "wallet/w", "--force")
	n.entity(in("\n"), exitFailed, "is empty", "set", "wallet/w", "--force")
	n.entity(in(state), 0, version, "set", "wallet", "w", "--force")
	n.entity(in(state), 0, version, "set", "wallet/new", "--create")
}

func TestEntityExportAndImport(t *testing.T) {
	needs.Time(t)
	from, to := newWalletNode(t, "a@127.0.0.1"), newWalletNode(t, "b@127.0.0.1")
	for i := range 2*pipelineItems + 6 {
		from.open(fmt.Sprintf("w%02d", i))
	}
	file := filepath.Join(t.TempDir(), "wallets.jsonl")
	from.entity(nil, 0, "exported 70", "export", "wallet", file)
	from.entity(nil, 0, "exported 10", "export", "wallet", "--prefix", "w1")
	from.entity(nil, exitNotFound, "was not written", "export", "purse", file)
	from.entity(nil, exitFailed, "not a regular file", "export", "wallet", t.TempDir())
	exported, err := os.ReadFile(file)
	if err != nil || !bytes.HasPrefix(exported, []byte(`{"key":"w00","state":{"Owner":"ann",`)) {
		t.Fatalf("%v: %s", err, exported)
	}
	for range 2 {
		to.entity(nil, 0, "imported 70, conflicts 0, rejected 0", "import", "wallet", file)
	}
	to.entity(nil, 0, string(exported), "export", "wallet")

	in := strings.NewReader
	to.entity(in("{}"), 0, "", "set", "wallet/w03", "--force")
	to.entity(nil, exitFailed, `line 4: key "w03" exists`, "import", "wallet", file)
	to.entity(nil, 0, "imported 70", "import", "wallet", file, "--overwrite")
	to.entity(nil, 0, string(exported), "export", "wallet")

	to.entity(in(`{"key":"x","state":{"Serial":-1}}`+"\n{}\n"+`{"key":"y","state":{}}`+"\n"+
		`{"key":"`+strings.Repeat("k", 201)+`","state":{}}`), exitFailed, "imported 1, conflicts 0, rejected 3", "import", "wallet")
	to.entity(in(strings.Repeat("{}\n", 500)), exitFailed, "line 100: stopped", "import", "wallet")
	to.entity(in("[\n"), exitFailed, "jq -c", "import", "wallet")
	to.entity(in(""), 0, "standard input is empty", "import", "wallet")
	to.entity(in(""), exitNotFound, "unknown kind", "import", "purse")
}

func TestEntityExportReportsLossAndSkipsDeletedKeys(t *testing.T) {
	var out, log strings.Builder
	x := exporter{client: &kindClient{kind: "wallet", log: newProgressLog(&log)}}
	for key, e := range map[string]place.StoredEntity{"gone": {}, "odd": {Version: "1", JSON: []byte("{}"), Problem: "why"}} {
		if err := x.write(&out, key, e); err != nil {
			t.Fatal(err)
		}
	}
	if x.lossy != 1 || out.String() != `{"key":"odd","state":{}}`+"\n" || !strings.Contains(log.String(), "wallet/odd: why") {
		t.Errorf("lossy = %d, output %q, log %q", x.lossy, out.String(), log.String())
	}
}

func TestEntityImportSurvivesRestart(t *testing.T) {
	needs.Time(t)
	n := newWalletNode(t, "a@127.0.0.1")
	r, w := io.Pipe()
	defer w.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer r.Close()
		n.entity(r, 0, "imported 20, conflicts 0, rejected 0", "import", "wallet")
	}()
	send := func(from, to int) {
		for i := from; i < to; i++ {
			fmt.Fprintf(w, `{"key":"w%d","state":{"Serial":%d}}`+"\n", i, i)
		}
	}
	send(0, 10)
	for stored := 0; stored == 0 && !t.Failed(); { // errors are retried only after the first reply
		stored, _ = n.wallets.Count(n.ctx)
	}
	n.placer.Close()
	send(10, 20)
	w.Close()
	n.startPlacer()
	<-done
	n.entity(nil, 0, "20\n", "keys", "wallet", "--count")
}
