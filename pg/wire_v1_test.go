// SPDX-License-Identifier: Apache-2.0

package pg

import (
	"testing"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/etf"
)

// A scope that announces version 1 hears nothing of version 0 after that, and is understood.
func TestVersionOne(t *testing.T) {
	self, member := banyan.PID{Node: "a@h", ID: 1}, banyan.PID{Node: "a@h", ID: 2}
	scope, theirs := banyan.PID{Node: "b@h", ID: 1}, banyan.PID{Node: "b@h", ID: 2}
	group, _ := keyOf(etf.Atom("g"))
	c := newCore(self, limits{members: 100, name: 100})
	hear := func(h heard, ok bool) {
		t.Helper()
		if !ok {
			t.Fatal("not understood")
		}
		c.hear(h)
	}
	c.nodeUp("b@h", false)
	c.take()
	hear(parseInfo(etf.Tuple{atomDiscover, scope, 1}))
	if err := c.join(group, []banyan.PID{member}); err != nil {
		t.Fatal(err)
	}
	c.down(member)
	var sent etf.List
	for _, e := range c.take() {
		if e.term != nil {
			sent = append(sent, e.term)
		}
	}
	g, none, one := etf.Atom("g"), etf.List{}, etf.List{member}
	if want := (etf.List{etf.Tuple{atomLocalData, self, 1, etf.Map{}}, etf.Tuple{atomDiscover, self, 1},
		etf.Tuple{atomUpdate, self, etf.List{etf.Tuple{g, one, none}}},
		etf.Tuple{atomUpdate, self, etf.List{etf.Tuple{g, none, one}}}}); !etf.Equal(sent, want) {
		t.Errorf("sent %s", etf.Format(sent))
	}

	hear(parseCast(etf.Tuple{atomLocalData, scope, 1, etf.Map{{Key: g, Value: etf.List{theirs}}}}))
	hear(parseInfo(etf.Tuple{atomUpdate, scope, etf.List{etf.Tuple{g, etf.List{scope}, etf.List{theirs}}}}))
	if got := c.members.ofPeer(group, scope); len(got) != 1 || got[0] != scope {
		t.Errorf("members: %v", got)
	}
}
