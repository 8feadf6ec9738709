// SPDX-License-Identifier: Apache-2.0

package place

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"testing"

	"github.com/banyan-go/banyan/db"
)

// TestSavedTogether: states that are saved at the same time share transactions. One that is refused, or too large, is
// so by itself.
func TestSavedTogether(t *testing.T) {
	d, err := db.Open("")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	var decl declaration
	Saved().apply(&decl)
	made, err := decl.store(t.Context(), &Placer{db: d})
	if err != nil {
		t.Fatal(err)
	}
	s := made.(*dbStore)
	const many = 300
	names := make([]string, many)
	for i := range names {
		names[i] = fmt.Sprint("cart-", i)
		if _, err := s.Load(t.Context(), names[i], 5); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.Load(t.Context(), names[7], 6); err != nil { // another one has it now
		t.Fatal(err)
	}
	huge := bytes.Repeat([]byte("x"), 5<<20)
	for round := range 3 {
		var work sync.WaitGroup
		for i, name := range names {
			work.Go(func() {
				data := fmt.Append(nil, round, i)
				if i == 11 {
					data = huge
				}
				err := s.Save(t.Context(), name, 5, State{Data: data})
				switch {
				case i == 7 && !errors.Is(err, ErrStale), i == 11 && !errors.Is(err, db.ErrTooLarge), i != 7 && i != 11 && err != nil:
					t.Errorf("%s, round %d: %v", name, round, err)
				}
			})
		}
		work.Wait()
		for i, name := range names {
			if i == 7 || i == 11 {
				continue
			}
			if got, err := s.Load(t.Context(), name, 5); err != nil || !bytes.Equal(got.Data, fmt.Append(nil, round, i)) {
				t.Fatalf("%s, round %d: %v, %v", name, round, got, err)
			}
		}
	}
}

// TestWrittenAlike: what has a map anywhere may be written in another order each time.
func TestWrittenAlike(t *testing.T) {
	type tree struct{ Left, Right *tree }
	for _, c := range []struct {
		state any
		want  bool
	}{
		{&struct {
			N    int
			Text []string
			At   [2]struct{ X *float64 }
			own  map[int]int
		}{}, true},
		{&struct{ M map[int]int }{}, false},
		{&struct{ List []struct{ M map[int]int } }{}, false},
		{&struct{ Any any }{}, false}, //lint:any a state may have it
		{&tree{}, false},
		{5, false},
	} {
		if got := writtenAlike(reflect.TypeOf(c.state)); got != c.want {
			t.Errorf("%T: %v", c.state, got)
		}
	}
}
