// SPDX-License-Identifier: Apache-2.0

package errclass

import (
	"runtime"
	"testing"

	"github.com/banyan-go/banyan"
)

// A package-level error is not on the heap.
var declared = &banyan.RemoteError{Text: "declined"}

func TestClassBelongsToOneError(t *testing.T) {
	received := &banyan.RemoteError{Text: "declined"}
	Set(received, []byte("temporary"))
	runtime.GC()

	if class, remote := Get(received); class != "temporary" || !remote {
		t.Errorf("the received error has class %q, remote %v", class, remote)
	}
	if class, remote := Get(declared); class != "" || !remote {
		t.Errorf("another error with its text has class %q, remote %v", class, remote)
	}
	if *received != *declared {
		t.Error("the class makes two errors with one text differ")
	}
}

func TestClassIsCollectedWithItsError(t *testing.T) {
	var table weakTable[banyan.TermError]
	table.set(&banyan.TermError{Term: "busy"}, "temporary")
	for empty := false; !empty; { // until the test times out
		runtime.GC()
		empty = true
		for range table.classes.Range {
			empty = false
		}
	}
}
