// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"fmt"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

type one[T any] struct{ F T }

type (
	amountKey struct{ n byte }
	binaryKey struct{ n byte }
)

func (k amountKey) MarshalText() ([]byte, error)    { return []byte{k.n}, nil }
func (k *amountKey) UnmarshalText(b []byte) error   { k.n = b[0]; return nil }
func (k binaryKey) MarshalText() ([]byte, error)    { return []byte{k.n}, nil }
func (k *binaryKey) UnmarshalText(b []byte) error   { k.n = b[0]; return nil }
func (k binaryKey) MarshalBinary() ([]byte, error)  { return k.MarshalText() }
func (k *binaryKey) UnmarshalBinary(b []byte) error { return k.UnmarshalText(b) }

// change checks that New is accepted after Old, or if want is not empty, refused with that text.
func change[Old, New any](t *testing.T, want string, dropped ...string) {
	t.Helper()
	typ, err := StateType(reflect.TypeFor[*New]())
	if err != nil {
		t.Fatal(err)
	}
	earlier := []Schema{schemaOf[Old](t)}
	rules, err := typ.Rules(dropped, earlier)
	if err == nil {
		err = typ.Check(History{All: earlier, Recent: earlier}, rules)
	}
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestCompatibleChanges(t *testing.T) {
	type embedded struct{ line }
	type otherTree struct {
		Next *otherTree
		N    int64
		More bool
	}
	change[one[[]line], one[[]taxedLine]](t, "")
	change[one[[]taxedLine], one[[]line]](t, "")
	change[one[[]line], one[[]*line]](t, "")
	change[one[int32], one[int64]](t, "")
	change[one[uint16], one[int32]](t, "")
	change[one[float32], one[float64]](t, "")
	change[one[[2]int], one[[]int]](t, "")
	change[one[map[string]line], one[tableOf[string, taxedLine]]](t, "")
	change[one[amountKey], one[binaryKey]](t, "")
	change[line, embedded](t, "")
	change[chain, otherTree](t, "")
	change[struct{ A int }, struct{ B string }](t, "")
	change[struct{ A int }, struct{ B int }](t, "", "A")
	change[struct{ Balance int }, struct {
		Cents int `place:"Balance"`
	}](t, "")
}

func TestIncompatibleChanges(t *testing.T) {
	type sealed interface{ never() }
	change[one[int], one[string]](t, "field F was int64 and is now string: keep its type, or")
	change[one[int], one[int32]](t, "was int64")
	change[one[int], one[uint]](t, "was int64")
	change[one[int], one[float64]](t, "was int64")
	change[one[*int], one[int]](t, "was *int64")
	change[one[[]int], one[[2]int]](t, "was []int64")
	change[one[time.Time], one[int64]](t, "was time.Time")
	change[one[big.Int], one[netip.Addr]](t, "was big.Int")
	change[one[[]one[int]], one[[]one[bool]]](t, `field F.F was int64 and is now bool`)
	change[one[map[int]int], one[map[string]int]](t, "field F contains what was int64")
	change[one[map[line]int], one[map[taxedLine]int]](t, "keep the fields of its key")
	change[one[tableOf[amountKey, int]], one[tableOf[binaryKey, int]]](t, "marshalers of its key")
	change[one[tableOf[int, int]], one[map[int]int]](t, "was place.Map[int64, int64]")
	change[one[option[int]], one[option[string]]](t, "field F.value was int64")
	change[one[amount], one[amountKey]](t, "was codec.amount")
	change[one[any], one[event]](t, "was any")
	change[one[event], one[sealed]](t, `may hold the type "paid"`)
	change[one[event], one[sealed]](t, "", "F.paid", "F.degrees", "F.codec.refunded")
	change[line, line](t, "still has Qty", "Qty")
	change[line, line](t, "has no field", "Qty.X")
}

func TestRenamesAreRefused(t *testing.T) {
	type address struct{ Street string }
	change[struct{ Balance int }, struct{ Cents int64 }](t,
		"field Balance was removed and Cents was added, which looks like a rename: tag Cents `place:\"Balance\"`")
	change[struct{ Euros float64 }, struct{ Cents int64 }](t, "keep the old field, convert it")
	change[struct{ Url string }, struct{ URL []byte }](t, "looks like a rename")
	change[one[[]struct{ A int }], one[[]struct{ B int }]](t, `place.Drop("F.A")`)
	change[struct{ Items []line }, struct{ Lines []taxedLine }](t, "field Items was removed")
	change[struct{ Email string }, struct{ Emails []string }](t, "looks like a rename")
	change[struct{ Items []line }, struct{ Bills tableOf[int, line] }](t, "looks like a rename")
	change[struct{ Name string }, struct{ Email, Holder string }](t, "Email or Holder was added")
	change[struct{ Balance, N int }, struct{ balance, N int }](t, "field Balance is now unexported")
	change[struct {
		Price one[int]
		Fee   struct{ Amount int }
	}, struct{ Price, Fee one[int] }](t, "field Fee.Amount was removed")
	change[one[option[struct{ A int }]], one[option[struct{ B int }]]](t, "field F.value.A was removed")
	change[address, struct{ Home address }](t, "keep the field where it was")
	change[struct{ Home address }, address](t, "keep the field where it was")
}

func TestShadowingIsRefused(t *testing.T) {
	type plain struct{ line }
	type shadowed struct {
		line
		Name string
	}
	type Tagged struct {
		Name string `place:"line.Name"`
		Qty  int
	}
	change[plain, shadowed](t, "field Name would get the values of line.Name, which it shadows")
	change[shadowed, plain](t, "tag it `place:\"line.Name\"`")
	change[shadowed, struct{ Tagged }](t, "")
}
