// SPDX-License-Identifier: Apache-2.0

package ops

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestCut(t *testing.T) {
	long := ValueOf([]byte(`"` + strings.Repeat("é", 100_000) + `"`))
	for steps, least := range map[int]int{1: maxValueBytes - 1, 1000: 500} {
		v := Values{Input: long, Result: ValueOf([]byte("1"))}
		for range steps {
			v.Steps = append(v.Steps, StepValues{Result: long})
		}
		v.Cut()
		total := len(v.Input.Encoded)
		for _, s := range v.Steps {
			total += len(s.Result.Encoded)
			if n := len(s.Result.Encoded); n < least || n > maxValueBytes || !s.Result.IsCut() || !utf8.ValidString(s.Result.Encoded) {
				t.Fatalf("one of %d steps has %d bytes, or half a character", steps, n)
			}
		}
		if total > maxRunBytes || v.Result.IsCut() {
			t.Errorf("%d steps have %d bytes, and the result is %+v", steps, total, v.Result)
		}
	}
}

func TestText(t *testing.T) {
	whole := `{"a":[1,{},[]],"b":"x, \"y\": {z} \\u003c","c":{"d":null},"e":"` + strings.Repeat("é", 50) + `"}`
	var want bytes.Buffer
	if err := json.Indent(&want, []byte(whole), "", "  "); err != nil {
		t.Fatal(err)
	}
	if got := ValueOf([]byte(whole)).Text(); got != want.String() {
		t.Errorf("got %s, want %s", got, &want)
	}
	for n := maxOneLine + 1; n < len(whole); n++ {
		if got := ValueOf([]byte(whole[:n])).Text(); !strings.HasPrefix(want.String(), got) {
			t.Errorf("cut at %d: got %s", n, got)
		}
	}
	if got := ValueOf([]byte(`"\u003cb\u003e \u0026"`)).Text(); got != `"<b> &"` {
		t.Errorf("got %s", got)
	}
	deep := strings.Repeat("[", 900) + strings.Repeat("1,", 10_000)
	if got := ValueOf([]byte(deep)).Text(); len(got) > 2*len(deep) {
		t.Errorf("%d bytes have grown to %d", len(deep), len(got))
	}
}
