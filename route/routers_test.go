// SPDX-License-Identifier: Apache-2.0

package route

import (
	"runtime"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
)

// A router is listed as long as somebody holds it; the list itself holds none.
func TestRoutersAreListedWhileTheyLive(t *testing.T) {
	n, err := banyan.Start("routers@sim")
	if err != nil {
		t.Fatal(err)
	}
	defer n.Stop(t.Context())
	kept := New(n, banyan.Refs[int](), Named("kept"), RoundRobin)
	for range maxListed + 10 {
		New(n, banyan.Refs[int]())
	}
	for end := time.Now().Add(10 * time.Second); ; runtime.Gosched() {
		runtime.GC()
		list, uncounted := routersOf(n)
		if len(list) == 1 && uncounted == 0 {
			if list[0].Name != "kept" || list[0].Kind != "int" || list[0].Policy != RoundRobin.String() {
				t.Errorf("%+v", list[0])
			}
			break
		}
		if time.Now().After(end) {
			t.Fatalf("%d routers are listed, and %d are counted", len(list), uncounted)
		}
	}
	runtime.KeepAlive(kept)
}
