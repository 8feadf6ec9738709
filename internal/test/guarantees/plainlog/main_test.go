// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
)

func TestOnlyFailuresKeepTheirOutput(t *testing.T) {
	const events = `{"Action":"build-output","Output":"undefined: x\n"}
{"Action":"output","Package":"a","Test":"TestA","Output":"quiet\n"}
{"Action":"output","Package":"b","Test":"TestA","Output":"=== RUN TestA\n"}
{"Action":"output","Package":"b","Test":"TestA","Output":"got 2\n"}
{"Action":"pass","Package":"a","Test":"TestA"}
{"Action":"fail","Package":"b","Test":"TestA"}
{"Action":"output","Package":"b","Test":"TestB","Output":"quiet\n"}
{"Action":"skip","Package":"b","Test":"TestB"}
{"Action":"output","Package":"b","Test":"TestC","Output":"panic: timeout\n"}
{"Action":"output","Package":"a","Output":"PASS\n"}
{"Action":"output","Package":"a","Output":"ok a\n"}
{"Action":"pass","Package":"a"}
{"Action":"output","Package":"b","Output":"FAIL b\n"}
{"Action":"fail","Package":"b"}`
	var got strings.Builder
	if err := render(&got, strings.NewReader(events)); err != nil {
		t.Fatal(err)
	}
	if want := "undefined: x\nok a\ngot 2\npanic: timeout\nFAIL b\n"; got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}
