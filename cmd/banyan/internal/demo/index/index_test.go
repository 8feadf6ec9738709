// SPDX-License-Identifier: Apache-2.0

package index

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
)

// tree makes files below a new directory.
func tree(t testing.TB, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func plain(t testing.TB, dir string) (string, Summary) {
	t.Helper()
	var b bytes.Buffer
	sum, err := Sequential(context.Background(), dir, &b)
	if err != nil {
		t.Fatal(err)
	}
	return b.String(), sum
}

func TestPlain(t *testing.T) {
	dir := tree(t, map[string]string{
		"b.txt": "go Go stop", "a/x.go": "package go", "a.txt": "zebra\n", "bin": "go\x00go", ".git/config": "go go",
		"empty": "",
	})
	got, sum := plain(t, dir)
	want := strings.Join([]string{"banyan index 1",
		"file\t0\ttext\t1\ta.txt", "file\t1\ttext\t2\ta/x.go", "file\t2\ttext\t3\tb.txt", "file\t3\tbinary\t0\tbin",
		"file\t4\ttext\t0\tempty",
		"go\t3\t2\t1:1,2:2", "package\t1\t1\t1:1", "stop\t1\t1\t2:1", "zebra\t1\t1\t0:1",
		"total\t5\t6\t4", ""}, "\n")
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if sum.Words != 6 || sum.Distinct != 4 || sum.Files != 5 || sum.Skipped != 1 || sum.Bytes != int64(len(want)) {
		t.Errorf("summary %+v", sum)
	}
}

// sharded builds the index from pieces and shards.
func sharded(t testing.TB, dir string, shards int) (string, Summary) {
	t.Helper()
	plan, err := Walk(dir)
	if err != nil {
		t.Fatal(err)
	}
	var files []FileResult
	lines := make([][]byte, shards)
	for i, piece := range plan.Pieces {
		var texts []Text
		for _, path := range plan.Paths(i) {
			texts = append(texts, Read(dir, path))
		}
		results, segments := Map(piece.First, texts, shards)
		files = append(files, results...)
		for _, s := range segments {
			lines[s.Shard] = append(lines[s.Shard], s.Lines...)
		}
	}
	for i := range lines {
		if lines[i], err = Reduce(lines[i]); err != nil {
			t.Fatal(err)
		}
	}
	var out bytes.Buffer
	sum, err := Write(&out, plan, files, lines)
	if err != nil {
		t.Fatal(err)
	}
	return out.String(), sum
}

// The number of pieces and shards does not change the index.
func TestShardedIsPlain(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for round := range 20 {
		files := map[string]string{}
		for i := range 1 + rng.IntN(40) {
			var b strings.Builder
			for range rng.IntN(300) {
				fmt.Fprintf(&b, "w%d ", rng.IntN(1+rng.IntN(500)))
			}
			files[fmt.Sprintf("d%d/f%d", rng.IntN(4), i)] = b.String()
		}
		dir := tree(t, files)
		want, wantSum := plain(t, dir)
		got, gotSum := sharded(t, dir, 1+rng.IntN(9))
		if got != want || !reflect.DeepEqual(gotSum, wantSum) {
			t.Fatalf("round %d: %+v against %+v", round, gotSum, wantSum)
		}
	}
}

func TestUnreadable(t *testing.T) {
	if runtime.GOOS == "windows" || os.Getuid() == 0 {
		t.Log("file modes do not keep this user out: the file is replaced by a vanished one")
	}
	dir := tree(t, map[string]string{"a": "one", "b": "two", "c": "three"})
	plan, err := Walk(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, "b")); err != nil {
		t.Fatal(err)
	}
	text := Read(dir, "b")
	if text.Status != Unreadable || text.Why == "" || strings.Contains(text.Why, dir) {
		t.Errorf("a vanished file: %+v", text)
	}
	var b bytes.Buffer
	sum, err := Write(&b, plan, []FileResult{{}, {Status: text.Status, Why: text.Why}, {}}, nil)
	if err != nil || sum.Unreadable != 1 || len(sum.Trouble) != 1 || !strings.HasPrefix(sum.Trouble[0], "b: ") {
		t.Errorf("%+v, %v", sum, err)
	}
	if !strings.Contains(b.String(), "file\t1\tunreadable\t0\tb\t") {
		t.Errorf("the table does not tell: %s", b.String())
	}
}

func TestWalkErrors(t *testing.T) {
	if err := Check(tree(t, map[string]string{"a/b/c": "", "a/b/d": "\x00", "e": "1 word"})); err != nil {
		t.Error(err)
	}
	for _, dir := range []string{t.TempDir(), filepath.Join(t.TempDir(), "none")} {
		if Check(dir) == nil {
			t.Errorf("%s: no error", dir)
		}
	}
	if _, err := Walk(filepath.Join(t.TempDir(), "none")); err == nil {
		t.Error("a directory that is not there: no error")
	}
	if _, err := Walk(t.TempDir()); err == nil || !strings.Contains(err.Error(), "no regular file") {
		t.Errorf("an empty directory: %v", err)
	}
}

func TestRootMayBeASymbolicLink(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(tree(t, map[string]string{"a/b": "word"}), link); err != nil {
		t.Skip(err)
	}
	if err := Check(link); err != nil {
		t.Error(err)
	}
	if plan, err := Walk(link); err != nil || len(plan.Files) != 1 || plan.Files[0].Path != "a/b" {
		t.Errorf("got %+v, %v", plan, err)
	}
}

func TestPlanPieces(t *testing.T) {
	files := map[string]string{}
	for i := range 1000 {
		files[fmt.Sprintf("f%04d", i)] = strings.Repeat("x ", i)
	}
	plan, err := Walk(tree(t, files))
	if err != nil {
		t.Fatal(err)
	}
	next, bytes := 0, int64(0)
	for i, p := range plan.Pieces {
		if p.First != next || p.Last <= p.First || len(plan.Paths(i)) != p.Last-p.First {
			t.Fatalf("piece %d is %+v", i, p)
		}
		next, bytes = p.Last, bytes+p.Bytes
	}
	if next != 1000 || bytes != plan.Bytes || len(plan.Pieces) < 100 {
		t.Errorf("%d files, %d of %d bytes, %d pieces", next, bytes, plan.Bytes, len(plan.Pieces))
	}
}

// Reduce accepts its own result, and returns an error for other input instead of panicking.
func FuzzReduce(f *testing.F) {
	f.Add([]byte("a\t2\t1\t0:2\na\t1\t1\t3:1\n"))
	f.Add([]byte("a\t1"))
	f.Fuzz(func(t *testing.T, b []byte) {
		once, err := Reduce(b)
		if err != nil {
			return
		}
		if twice, err := Reduce(once); err != nil || len(twice) != len(once) {
			t.Errorf("%q became %q: %v", once, twice, err)
		}
	})
}

func TestEqual(t *testing.T) {
	dir := tree(t, map[string]string{"a": "x\ny\n", "same": "x\ny\n", "b": "x\nz\n", "short": "x\n"})
	for _, c := range []struct {
		other string
		equal bool
		where string
	}{{"same", true, ""}, {"b", false, `line 2: "y\n" against "z\n"`}, {"short", false, `line 2: "y\n" against nothing`}} {
		equal, where, err := Equal(filepath.Join(dir, "a"), filepath.Join(dir, c.other))
		if err != nil || equal != c.equal || where != c.where {
			t.Errorf("%s: %v, %s, %v", c.other, equal, where, err)
		}
	}
}

func TestTreeWithoutWords(t *testing.T) {
	for name, files := range map[string]map[string]string{
		"empty files": {"a": "", "b/c": " 12 + 3"},
		"binary":      {"a": "\x00 words behind it"},
		"hidden":      {".git/a": "words"},
	} {
		if err := Check(tree(t, files)); err == nil {
			t.Errorf("%s: there is nothing to compare", name)
		}
	}
}

// What is written to a directory changes the tree if it is below it, whatever it is called there.
func TestHolds(t *testing.T) {
	dir, other := tree(t, map[string]string{"a/b": "x"}), t.TempDir()
	link := filepath.Join(other, "link")
	if err := os.Symlink(filepath.Join(dir, "a"), link); err != nil {
		t.Skip(err) // Windows lets few do that
	}
	for path, want := range map[string]bool{
		dir: true, filepath.Join(dir, "a"): true, filepath.Join(dir, "new", "logs"): true, link: true, filepath.Join(link, "new"): true,
		filepath.Join(dir, ".logs"): false, filepath.Join(dir, "a", ".x", "logs"): false, other: false, filepath.Dir(dir): false, dir + "x": false,
	} {
		if Holds(dir, path) != want {
			t.Errorf("Holds(%s, %s) is not %v", dir, path, want)
		}
	}
}

func TestChangedSince(t *testing.T) {
	dir := tree(t, map[string]string{"a": "x", "b/c": "x", ".git/d": "x"})
	old, began := time.Unix(1e9, 0), time.Unix(2e9, 0)
	paths := []string{"a", "b/c", "b", ".git/d", ".git", "."}
	for _, path := range paths {
		if err := os.Chtimes(filepath.Join(dir, path), old, old); err != nil {
			t.Fatal(err)
		}
	}
	for i, path := range paths {
		if changed := ChangedSince(dir, began); changed != "" {
			t.Errorf("%s has not changed", changed)
		}
		if err := os.Chtimes(filepath.Join(dir, path), began.Add(time.Hour), began.Add(time.Hour)); err != nil {
			t.Fatal(err)
		}
		if changed := ChangedSince(dir, began); (changed == path) != (i != 3 && i != 4) {
			t.Errorf("of %s it says %q", path, changed)
		}
		if err := os.Chtimes(filepath.Join(dir, path), old, old); err != nil {
			t.Fatal(err)
		}
	}
}
