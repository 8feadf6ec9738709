// SPDX-License-Identifier: Apache-2.0

package codec

import (
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/etf"
)

const testLimit = 64 << 10

type bulky struct {
	Text    string
	Bytes   []byte
	Lines   []string
	ByID    map[int]string
	Floats  []float32
	Trailer string
}

// bulkyValues returns values of about the given size, by the field that is large.
func bulkyValues(size int) map[string]bulky {
	line := strings.Repeat("x", 1000)
	byID := map[int]string{}
	for i := range size / len(line) {
		byID[i] = line
	}
	return map[string]bulky{
		"Text":   {Text: strings.Repeat("x", size)},
		"Bytes":  {Bytes: make([]byte, size)},
		"Lines":  {Lines: slices.Repeat([]string{line}, size/len(line))},
		"ByID":   {ByID: byID},
		"Floats": {Floats: make([]float32, size/5)},
	}
}

// wantRefused allows for append, whose buffers add up to five or six times the last one.
func wantRefused(t *testing.T, limit int, encode func() error, texts ...string) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := encode()
	runtime.ReadMemStats(&after)
	if n := int(after.TotalAlloc - before.TotalAlloc); n > 10*limit {
		t.Errorf("%v: %d bytes allocated for a limit of %d", texts, n, limit)
	}
	for _, text := range texts {
		if !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want ErrTooLarge with %q", err, text)
		}
	}
}

func marshalWithin[T any](v T, limit Limit) ([]byte, error) {
	return MarshalWithin(reflect.ValueOf(v), limit)
}

func TestLimitStopsMessage(t *testing.T) {
	values := bulkyValues(100 * testLimit)
	// The limit is passed in Trailer, which is not to blame.
	values["Text:"] = bulky{Text: strings.Repeat("x", testLimit-100), Trailer: strings.Repeat("x", 200)}
	for field, v := range values {
		for _, orTerm := range []bool{false, true} {
			wantRefused(t, testLimit, func() error {
				_, err := marshalWithin(v, Limit{Bytes: testLimit, What: "the post", OrTerm: orTerm})
				return err
			}, "the post (codec.bulky) is too large", "largest field is "+field, "docs/entities.md")
		}
	}
}

func TestLimitIsExact(t *testing.T) {
	for _, v := range bulkyValues(5000) {
		want, err := marshalWithin(v, Limit{})
		equal(t, err, nil)
		got, err := marshalWithin(v, Limit{Bytes: len(want)})
		equal(t, err, nil)
		equal(t, got, want)
		_, err = marshalWithin(v, Limit{Bytes: len(want) - 1})
		equal(t, errors.Is(err, ErrTooLarge), true)

		for _, field := range reflect.ValueOf(v).Fields() {
			term, err := etf.Marshal(field.Interface())
			equal(t, err, nil)
			equal(t, TermExceeds(field, len(term)), false)
		}
	}
}

func TestLimitStopsStateAndRollback(t *testing.T) {
	for field, v := range bulkyValues(100 * testLimit) {
		for _, tuples := range []bool{false, true} {
			var state bulky
			tr := new(disk).open(t, &state)
			tr.Tuples = tuples
			state = v
			wantRefused(t, testLimit, func() error {
				equal(t, tr.Changed(), true)
				_, _, err := tr.Capture(limited(testLimit), false)
				equal(t, tr.RollBack(), nil)
				return err
			}, "the state is too large", "largest field is "+field, "docs/entities.md")
			equal(t, tr.Changed(), false)
		}
	}
}

func TestLimitSparesUnchangedState(t *testing.T) {
	tr := new(disk).open(t, &bulky{Text: strings.Repeat("x", 1000)})
	_, changed, err := tr.Capture(limited(10), false)
	equal(t, err, nil)
	equal(t, changed, false)
}

func TestLimitStopsElement(t *testing.T) {
	var state struct{ Pages tableOf[int, []string] }
	tr := new(disk).open(t, &state)
	line := strings.Repeat("x", MaxRow/4)
	for _, lines := range []int{400, 1} { // refused by Set, and by Capture
		wantRefused(t, MaxRow, func() error {
			state.Pages.set(7, slices.Repeat([]string{line}, lines))
			_, _, err := tr.Capture(limited(testLimit), false)
			return err
		}, "field Pages[7]: the element is too large", "docs/entities.md")
		equal(t, tr.RollBack(), nil)
	}
}

func TestLimitReportsCycle(t *testing.T) {
	type ring struct{ Next *ring }
	r := &ring{}
	r.Next = r
	_, err := marshalWithin(r, Limit{Bytes: 100})
	if err == nil || !strings.Contains(err.Error(), "contains itself") {
		t.Errorf("got %v", err)
	}
}
