// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
)

// The types stand for one type in several builds.
type (
	olderUser struct{ Cents int32 }
	newerUser struct {
		Cents  int32
		Frozen bool
	}
)

// asBuild gives the types of a table the name that they would have in each build.
func asBuild(i *info) { i.types = "int to user" }

func saveUser[V anything](t *testing.T, path string, values ...V) {
	t.Helper()
	err := save(path, &info{kind: kindSet, types: "int to user"}, nil, isolation[V]{}, func(w *rowWriter[int, V]) (err error) {
		for k, v := range values {
			err = errors.Join(err, w.write(k, v, expiry{}, ""))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// passThrough loads a file in the build of V, changes the values, and saves it again.
func passThrough[V anything](path string, change func(*V), dropped ...string) (values []V, err error) {
	i := &info{kind: kindSet, types: "int to user", dropped: dropped}
	var rows []fileRow[int, V]
	err = load(path, i, func(r *fileRow[int, V]) error {
		rows, values = append(rows, *r), append(values, r.value)
		return nil
	})
	if err != nil || change == nil {
		return values, err
	}
	return values, save(path, i, nil, isolation[V]{}, func(w *rowWriter[int, V]) (err error) {
		for _, r := range rows {
			change(&r.value)
			err = errors.Join(err, w.write(r.key, r.value, r.expiry, r.stored))
		}
		return err
	})
}

func wantLoadRefused[V anything](t *testing.T, path string, parts ...string) {
	t.Helper()
	values, err := passThrough[V](path, nil)
	if !errors.Is(err, ErrTableType) || len(values) > 0 {
		t.Errorf("%T: loaded %d rows: %v", *new(V), len(values), err)
	}
	wantError(t, err, parts...)
}

func TestRollbackKeepsNewerFields(t *testing.T) {
	const rows = 2000 // blocks are split
	path := filepath.Join(t.TempDir(), "f")
	saveUser(t, path, slices.Repeat([]newerUser{{100, true}}, rows)...)
	older := newSet[int, olderUser](t)
	asBuild(older.info)
	must[int](t)(older.Load(path))
	_, _ = older.Update(0, func(u olderUser) olderUser { return olderUser{u.Cents + 1} })
	_ = older.Insert(1, olderUser{5})
	_, _ = older.Delete(2)
	_ = older.Insert(2, olderUser{6})
	if err := older.Save(path); err != nil {
		t.Fatal(err)
	}
	got, want := map[int]newerUser{}, map[int]newerUser{0: {101, true}, 1: {5, true}, 2: {6, false}}
	for k := 3; k < rows; k++ {
		want[k] = newerUser{100, true}
	}
	err := load(path, older.info, func(r *fileRow[int, newerUser]) error { got[r.key] = r.value; return nil })
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("%d rows, beginning with %v, %v, %v: %v", len(got), got[0], got[1], got[2], err)
	}
	// The file still has the type of the field that its writer did not know.
	wantLoadRefused[struct {
		Cents  int32
		Frozen string
	}](t, path, "Frozen was bool and is now string")
}

func TestRollbackKeepsNewerFieldsInBag(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	i := &info{kind: kindBag, types: "int to user"}
	err := save(path, i, nil, isolation[newerUser]{}, func(w *rowWriter[int, newerUser]) error {
		values := []newerUser{{1, true}, {2, true}, {3, true}, {3, false}}
		return writeObjects(w, 7, objects[newerUser]{list: values}, expiry{})
	})
	if err != nil {
		t.Fatal(err)
	}
	older := must[*Bag[int, olderUser]](t)(NewBag[int, olderUser](startNode(t), ""))
	asBuild(older.r.info)
	must[int](t)(older.Load(path))
	must[int](t)(older.Load(path))
	_, _ = older.DeleteObject(7, olderUser{1})
	_, _ = older.Insert(7, olderUser{1})
	if err := older.Save(path); err != nil || older.Len() != 3 {
		t.Fatal(older.Len(), err)
	}
	var got []newerUser
	err = load(path, i, func(r *fileRow[int, newerUser]) error { got = append(got, r.value); return nil })
	if want := []newerUser{{2, true}, {3, true}, {3, false}, {1, false}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestNewerFieldsFollowElements(t *testing.T) {
	type line struct{ ID int }
	type taxed struct{ ID, Tax int }
	path := filepath.Join(t.TempDir(), "f")
	saveUser(t, path, []taxed{{1, 10}, {2, 20}})
	must[[][]line](t)(passThrough(path, func(lines *[]line) { *lines = []line{{3}, {2}} }))
	if got, err := passThrough[[]taxed](path, nil); err != nil || !reflect.DeepEqual(got, [][]taxed{{{3, 0}, {2, 20}}}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestChangedTypes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	saveUser(t, path, olderUser{1}, olderUser{2})
	type renamed struct{ Balance int32 }
	type tagged struct {
		Balance int64 `place:"Cents"`
	}
	wantLoadRefused[renamed](t, path, "looks like a rename", `place:"Cents"`, `ets.DropFields("Cents")`)
	wantLoadRefused[struct{ Cents int8 }](t, path, "was int32 and is now int8", "keep both fields")
	if got, err := passThrough[tagged](path, nil); err != nil || !slices.Equal(got, []tagged{{1}, {2}}) {
		t.Errorf("got %v, %v", got, err)
	}
	err := load(path, &info{kind: kindSet, types: "int to user"}, func(*fileRow[int8, olderUser]) error { return nil })
	wantError(t, err, "int8", "copy the rows")

	// A rollback starts after a field was widened, unless a value no longer fits. Then it gets no row at all.
	must[[]tagged](t)(passThrough(path, func(*tagged) {}))
	must[[]olderUser](t)(passThrough[olderUser](path, nil))
	must[[]tagged](t)(passThrough(path, func(u *tagged) { u.Balance <<= 30 }))
	wantLoadRefused[olderUser](t, path, "row with key 1", "does not fit int32")

	// It also starts after a field was dropped.
	saveUser(t, path, olderUser{1})
	must[[]renamed](t)(passThrough(path, func(*renamed) {}, "Cents"))
	if got, err := passThrough[olderUser](path, nil); err != nil || !slices.Equal(got, []olderUser{{0}}) {
		t.Errorf("got %v, %v", got, err)
	}
	_, err = NewSet[int, olderUser](startNode(t), "", DropFields("Cents"))
	wantError(t, err, "still has Cents")
}

// A newer build has saved a type that this one has not registered, in the last of several batches.
func TestUnknownTypeLoadsNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	saveUser(t, path, append(slices.Repeat([]anything{"text"}, batchFull/4), circle{1})...)
	stream := framesOf(bytes.NewReader(must[[]byte](t)(os.ReadFile(path))))
	var file bytes.Buffer
	for !stream.over {
		_ = writeFrame(&file, bytes.ReplaceAll(must[[]byte](t)(stream.next()), []byte("circle"), []byte("square")))
	}
	if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	wantLoadRefused[anything](t, path, "ets_test_square", "banyan.RegisterType")
}

// FuzzFile puts its input into valid frames, so that it passes the checksums.
func FuzzFile(f *testing.F) {
	i := &info{kind: kindSet, types: typesOf[int, bill]()}
	stream, _, err := openStream(bytes.NewReader(must[[]byte](f)(os.ReadFile("testdata/bills-3.ets"))), i)
	var schemas, rows bytes.Buffer
	if err != nil || stream.readBatch(&schemas) != nil || stream.readBatch(&rows) != nil {
		f.Fatal("cannot read the sample: ", err)
	}
	f.Add(schemas.Bytes(), rows.Bytes())
	f.Fuzz(func(t *testing.T, schemas, rows []byte) {
		var file bytes.Buffer
		_ = writeFrame(&file, []byte(magicOf(fileVersion)+i.kind+"\n"+i.types))
		_ = writeBatch(&file, append(make([]byte, batchHead), schemas...))
		_ = writeBatch(&file, append(make([]byte, batchHead), rows...))
		_ = writeFrame(&file, nil)
		err := read(bytes.NewReader(file.Bytes()), i, func(*fileRow[int, bill]) error { return nil })
		if err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrTableType) {
			t.Error(err)
		}
	})
}

// A second load finds each encoding in an index, which follows the changes of the key.
func TestReloadLargeBagWithNewerFields(t *testing.T) {
	const count = 50_000
	path := filepath.Join(t.TempDir(), "f")
	i := &info{kind: kindBag, types: "int to user"}
	var values []newerUser
	for n := range int32(count) {
		values = append(values, newerUser{n, true})
	}
	err := save(path, i, nil, isolation[newerUser]{}, func(w *rowWriter[int, newerUser]) error {
		return writeObjects(w, 7, objects[newerUser]{list: values}, expiry{})
	})
	if err != nil {
		t.Fatal(err)
	}
	older := must[*Bag[int, olderUser]](t)(NewBag[int, olderUser](startNode(t), ""))
	asBuild(older.r.info)
	for n := range int32(count / 2) { // the first load adds an encoding to each of these
		_, _ = older.Insert(7, olderUser{n})
	}
	must[int](t)(older.Load(path))
	must[int](t)(older.Load(path))
	if err := older.Save(path); err != nil {
		t.Fatal(err)
	}
	var got []newerUser
	err = load(path, i, func(r *fileRow[int, newerUser]) error { got = append(got, r.value); return nil })
	if err != nil || !slices.Equal(got, values) {
		t.Errorf("%d values, want %d: %v", len(got), count, err)
	}
}
