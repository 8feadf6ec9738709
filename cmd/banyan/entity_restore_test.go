// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place"
)

func TestEntityRestore(t *testing.T) {
	n := newWalletNode(t, "a@127.0.0.1")
	n.open("changed", "deleted", "same")
	before, _ := n.entity(nil, 0, "", "export", "wallet")
	file, backup := n.backup()
	n.entity(strings.NewReader(`{"key":"changed","state":{"Owner":"bob","Entries":{"1":"wrong"}}}`), 0, "", "import", "wallet", "--overwrite")
	n.entity(nil, 0, "", "delete", "wallet/deleted")
	n.open("young")
	for format, want := range map[string]string{
		"table": "changed         changed\nonly-in-backup  deleted\nonly-live       young\n",
		"name":  "changed\ndeleted\n",
		"json": `[
  {"key":"changed","status":"changed"},
  {"key":"deleted","status":"only-in-backup"},
  {"key":"young","status":"only-live"}
]
`,
	} {
		got := runBackup(t, nil, 0, "", "diff", file, "wallet", "-o", format,
			"--node", n.name, "--epmd-port", fmt.Sprint(n.port), "--cookie-file", n.cookie)
		if got != want {
			t.Errorf("diff -o %s: %s", format, got)
		}
	}
	untyped := runBackup(t, nil, 0, `"Entries":{"9223372036854775807":"last"}`, "export", file, "wallet")
	n.entity(strings.NewReader(untyped), exitFailed, "imported 0,", "import", "wallet") // it would misread bytes

	n.entity(bytes.NewReader(backup[:len(backup)-1]), exitUsage, "truncated", "restore", "wallet", "--from", "-", "--all")
	n.entity(nil, exitUsage, "exactly one of", "restore", "wallet", "--from", file, "--prefix", "")
	n.entity(nil, exitUsage, "invalid time", "restore", "wallet", "--from", file, "--all", "--before", "")
	n.entity(strings.NewReader(""), exitUsage, "has no keys", "restore", "wallet", "--from", file, "--keys", "-")
	n.entity(nil, 0, "would restore 2, unchanged 1, not in backup 1", "restore", "wallet", "--from", file, "--all", "--dry-run")
	n.entity(strings.NewReader("deleted\r\nchanged\r\n"), 0, "restored 2,", "restore", "wallet", "--from", file, "--keys", "-")
	n.entity(nil, exitNotFound, "restored 0, unchanged 1, not in backup 1", "restore", "wallet", "--from", file, "changed", "young")
	n.entity(nil, 0, before+`{"key":"young"`, "export", "wallet")

	// A request that is resent must not erase a later change.
	for e, err := range place.ReadBackup(bytes.NewReader(backup), "wallet", hasPrefix("same")) {
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []string{"ann", "bob"} {
			n.overwrite("wallet", "same", `{"Owner":"bob"}`)
			ctx, cancel := context.WithTimeout(turn.WithAttempt(n.ctx, turn.Attempt{ID: 7, Resent: i > 0}), time.Minute)
			_, err := place.At(banyan.Atom(n.name)).Restore(ctx, e, place.RestoreOptions{})
			cancel()
			if err != nil {
				t.Fatal(err)
			}
			n.entity(nil, 0, want, "state", "wallet/same")
		}
	}
}

func TestKeyFileWithBlanks(t *testing.T) {
	n := newWalletNode(t, "a@127.0.0.1")
	n.open("a", "b", "b ", "c", "d", "d ", " e")
	file, backup := n.backup()
	for _, key := range []string{"a", "b", "b ", "c", "c ", "d", "d ", " e", "a  x"} {
		n.overwrite("wallet", key, `{"Owner":"bob"}`)
	}
	n.entity(nil, 0, "", "delete", "wallet/d ")
	n.entity(strings.NewReader("a\nb \n"), exitUsage, `line 2: white space around the key "b "`, "restore", "wallet", "--from", file, "--keys", "-")
	lines := strings.Join([]string{`a`, `"a" `, `"b "`, `"c "`, `"d "`, `" e"`, ``}, "\r\n")
	keys := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	// "c " is only live, and "d " is only in the backup. Neither may stand for the key without the blank.
	want := `changed         " e"
changed         a
changed         "b "
only-in-backup  "d "
dry run: would restore 4, unchanged 0, not in backup 1, failed 0
`
	for _, from := range []string{file, "-"} {
		got, _ := n.entity(bytes.NewReader(backup), exitNotFound, "", "restore", "wallet", "--from", from, "--keys", keys, "--dry-run")
		if got != want {
			t.Errorf("--from %q: got\n%s", from, got)
		}
	}
}

func (n *walletNode) backup() (file string, content []byte) {
	var b bytes.Buffer
	if err := n.db.Backup(n.ctx, &b); err != nil {
		n.t.Fatal(err)
	}
	file = filepath.Join(n.t.TempDir(), "backup")
	if err := os.WriteFile(file, b.Bytes(), 0o600); err != nil {
		n.t.Fatal(err)
	}
	return file, b.Bytes()
}

func (n *walletNode) overwrite(kind, key, state string) {
	n.entity(strings.NewReader(fmt.Sprintf(`{"key":%q,"state":%s}`, key, state)), 0, "", "import", kind, "--overwrite")
}

// deployUsers replaces the node's kinds with the kind "user".
func deployUsers[S any](n *walletNode, email func(*S) (string, bool)) {
	n.placer.Close()
	users := place.Entities("user", func(context.Context, *banyan.Self) (*S, error) { return new(S), nil },
		place.Transactional(), place.Shards(1), place.Unique("email", email))
	placer, err := place.Start(n.ctx, n.c[n.name], n.db, users)
	if err != nil {
		n.t.Fatal(err)
	}
	n.placer = placer
}

func TestEntityRestoreAcrossBuildsWithUniqueValues(t *testing.T) {
	needs.Time(t)
	type older struct{ Email string }
	type newer struct {
		Email string
		Notes place.Map[int, string]
	}
	n := newWalletNode(t, "a@127.0.0.1")
	deployNewer := func() { deployUsers(n, func(u *newer) (string, bool) { return u.Email, true }) }
	deployNewer()
	large := strings.Repeat("x", 3<<20) // two exceed one commit
	n.overwrite("user", "a", fmt.Sprintf(`{"Email":"1","Notes":{"1":%q,"2":%[1]q}}`, large))
	n.overwrite("user", "b", `{"Email":"2"}`)
	before, _ := n.entity(nil, 0, "", "export", "user")
	file, _ := n.backup()
	n.entity(nil, 0, "", "delete", "user/a")
	n.overwrite("user", "b", `{"Email":"1","Notes":{"1":"wrong"}}`)

	deployUsers(n, func(u *older) (string, bool) { return u.Email, true })
	n.entity(nil, exitFailed, "taken", "restore", "user", "--from", file, "a")
	n.entity(nil, 0, "restored 2,", "restore", "user", "--from", file, "a", "b")
	n.entity(strings.NewReader(`{"key":"c","state":{"Email":"2"}}`), exitFailed, "taken", "import", "user")
	deployNewer()
	if after, _ := n.entity(nil, 0, "", "export", "user"); after != before {
		t.Error("the states differ from those in the backup")
	}
}

func TestParseKeys(t *testing.T) {
	want := []string{"a b", " a", `"q"`, "x\ny", "\x00é", "#1"}
	for _, end := range []string{"\n", "\r", "\r\n \r\n"} {
		var plain, asJSON string
		for _, key := range want {
			plain, asJSON = plain+keyLine(key)+end, asJSON+string(keyJSON(key))+end
		}
		if got, err := parseKeys(plain + asJSON); err != nil || !slices.Equal(got, slices.Concat(want, want)) {
			t.Errorf("got %q, %v", got, err)
		}
	}
	for _, line := range []string{`"a",`, "\xe9", "a ", "\ta", "a\u00a0"} {
		if _, err := parseKeys("ok\n" + line); err == nil || !strings.Contains(err.Error(), "line 2") {
			t.Errorf("%q: %v", line, err)
		}
	}
}
