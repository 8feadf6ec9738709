// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/internal/test/opsfake"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

// An address of a page does not make the node connect to a node that takes no part.
func TestAddressMakesNoLink(t *testing.T) {
	for _, path := range []string{"/tree?node=stranger@sim", "/events?node=stranger@sim", "/processes?node=stranger@sim",
		"/tables?node=stranger@sim", "/load?node=stranger@sim", "/process?pid=stranger@sim.1.1/1",
		"/logs?node=stranger@sim", "/table?node=stranger@sim&name=x", "/tree?node=stranger@sim&format=json",
		"/processes?node=stranger@sim&window=1s", "/act?do=kill&pid=stranger@sim.1.1/1", "/act?do=drain&node=stranger@sim",
		"/profile?node=stranger@sim"} {
		inBubble(t, path, func(t *testing.T) {
			sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "stranger@sim"))
			a := sim.Node("a@sim")
			h := New(a, Options{Local: Operator})
			says(t, h, path, http.StatusNotFound, "is not a Banyan node in this cluster")
			page, query, _ := strings.Cut(path, "?")
			form, _ := url.ParseQuery(query)
			request(h, "POST", page, withLink, form)
			<-time.After(time.Minute)
			if slices.Contains(a.BanyanNodes(), "stranger@sim") {
				t.Errorf("%s: the node has made a link", path)
			}
		})
	}
}

// One page of the program's own that hangs does not take the others with it.
func TestHungSheetLeavesOtherPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := node(t)
		over := make(chan struct{})
		defer close(over)
		h := New(n, Options{Sheets: []Sheet{{Path: "own", Title: "Own", Show: func(context.Context) (template.HTML, error) { <-over; return "", nil }}}})
		for i := range 10 * maxMaking {
			request(h, "GET", fmt.Sprint("/own?x=", i), withLink, nil)
		}
		if w := request(h, "GET", "/", withLink, nil); w.Code != http.StatusOK {
			t.Errorf("the overview: %d", w.Code)
		}
	})
}

// A page whose function has hung once is made again.
func TestHungPageIsMadeAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := node(t)
		over := make(chan struct{})
		defer close(over)
		var calls atomic.Int32
		h := New(n, Options{Sheets: []Sheet{{Path: "own", Title: "Own", Show: func(context.Context) (template.HTML, error) {
			if calls.Add(1) == 1 {
				<-over
			}
			return "fine", nil
		}}}})
		request(h, "GET", "/own", withLink, nil)
		<-time.After(time.Hour)
		if w := request(h, "GET", "/own", withLink, nil); w.Code != http.StatusOK {
			t.Errorf("an hour later: %d", w.Code)
		}
	})
}

// slowPlace moves for longer than a page waits.
type slowPlace struct{ opsfake.Place }

func (*slowPlace) Move(self *banyan.Self, _ string, _ banyan.Atom) (bool, error) {
	return opsfake.Hang[bool](self)
}

// A move that takes long may still happen: it is logged, and not said to be undone.
func TestSlowMoveIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := node(t)
		m := sysmon.Start(n)
		opsfake.Serve(t, n, ops.PlaceFeature, &slowPlace{})
		h := New(n, Options{Local: Operator})
		w := request(h, "POST", "/act", withLink, url.Values{"do": {"move"}, "placed": {"till"}, "node": {string(n.Name())}})
		<-time.After(time.Second)
		if !slices.ContainsFunc(m.Recent(10), func(e sysmon.Event) bool { return e.What == sysmon.Action }) {
			t.Error("it is not logged")
		}
		if !strings.Contains(w.Body.String(), "Outcome unknown") {
			t.Error(w.Body)
		}
	})
}

// JSON and the forms of sheets have a time limit as pages have.
func TestJSONAndFormsHaveATimeLimit(t *testing.T) {
	for _, c := range [][2]string{{"GET", "/database?format=json"}, {"POST", "/own"}} {
		inBubble(t, c[0], func(t *testing.T) {
			n, _ := node(t)
			over, done := make(chan struct{}), make(chan struct{})
			defer close(over)
			opsfake.Serve(t, n, ops.DatabaseFeature, &opsfake.Database{Report: opsfake.Hang[ops.DatabaseStatus]})
			h := New(n, Options{Local: Operator, Sheets: []Sheet{{Path: "own", Title: "Own",
				Act: func(context.Context, func(string) string) (string, error) { <-over; return "", nil }}}})
			go func() { defer close(done); request(h, c[0], c[1], withLink, nil) }()
			select {
			case <-done:
			case <-time.After(time.Minute):
				t.Errorf("%s has no answer after a minute", c)
			}
		})
	}
}

// Many who ask for the same JSON cost as much as one, and leave room for an operator.
func TestJSONIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, pid := node(t)
		h := New(n, Options{})
		var wg sync.WaitGroup
		for range 70 {
			wg.Go(func() { request(h, "GET", "/map?format=json", withLink, nil) })
			synctest.Wait()
		}
		if err := ops.Through().Act(n.Context(t.Context()), pid, ops.Resume, "a test"); err != nil {
			t.Error(err)
		}
		wg.Wait()
	})
}

// What is done on a sheet is logged, as other actions are.
func TestSheetActIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := node(t)
		m := sysmon.Start(n)
		h := New(n, Options{Local: Operator, Sheets: []Sheet{{Path: "own", Title: "Own",
			Act: func(context.Context, func(string) string) (string, error) { return "done", nil }}}})
		request(h, "POST", "/own", withLink, nil)
		if !slices.ContainsFunc(m.Recent(10), func(e sysmon.Event) bool { return e.What == sysmon.Action }) {
			t.Error("it is not logged")
		}
	})
}

// The prefix without its slash leads to the overview.
func TestBarePrefix(t *testing.T) {
	n, _ := node(t)
	w := request(New(n, Options{Prefix: "/see"}), "GET", "/see", withLink, nil)
	if to := w.Header().Get("Location"); w.Code != http.StatusOK && to != "/see/" {
		t.Errorf("%d to %q", w.Code, to)
	}
}

// A node tells of 100 links. Those beyond are not missing.
func TestNoSplitsBeyondTheListedLinks(t *testing.T) {
	nodes := make([]ops.Node, 102)
	name := func(i int) banyan.Atom { return banyan.Atom(fmt.Sprintf("n%03d@sim", i)) }
	for i := range nodes {
		n := &nodes[i]
		n.Name = name(i)
		for k := range nodes {
			n.Sees = append(n.Sees, ops.Belief{Node: name(k), State: "up", Reach: "reachable"})
			if k != i && len(n.Links) < 100 {
				n.Links = append(n.Links, ops.Link{To: name(k)})
			}
		}
	}
	if list := ops.Splits(nodes); len(list) > 0 {
		t.Errorf("%d pairs of a healthy cluster do not see each other", len(list))
	}
}

// A child below the depth at which trees are cut is not said to have no supervisor.
func TestConsequenceOfDeepChild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		start := func(context.Context, *banyan.Self) (*secretive, error) { return &secretive{}, nil }
		tree := supervisor.New("last", supervisor.OneForOne, supervisor.Worker("till", start, supervisor.With(banyan.Name("till"))))
		for range 15 {
			tree = supervisor.New("above", supervisor.OneForOne, tree)
		}
		if _, err := tree.Start(n); err != nil {
			t.Fatal(err)
		}
		pid, _ := n.Whereis("till")
		w := request(New(n, Options{Local: Operator}), "GET", "/act?do=kill&pid="+url.QueryEscape(pid.String()), withLink, nil)
		if strings.Contains(w.Body.String(), "has no supervisor") {
			t.Error("it has one")
		}
	})
}

func inBubble(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// A node that misses its time keeps its alarms on the pages for a while, and what it has not told is not denied.
func TestAlarmsOfASilentNodeStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"))
		sim.Connect()
		sysmon.Start(sim.Node("b@sim")).AddSource(func(time.Time) []sysmon.Reading {
			return []sysmon.Reading{{Kind: "out of paper", On: "printer", Over: true, Text: "it has none"}}
		})
		h := New(sim.Node("a@sim"), Options{})
		<-time.After(3 * time.Second)
		says(t, h, "/", http.StatusOK, "it has none. ")
		sim.Partition("a@sim", "b@sim")
		<-time.After(2 * time.Second)
		says(t, h, "/", http.StatusOK, "ago: the node is not responding)")
		says(t, h, "/", http.StatusOK, "No process has been restarted on the nodes that answer.")
		says(t, h, "/events", http.StatusOK, "it has none (as of ")
	})
}

func TestLastAlarmsEnd(t *testing.T) {
	now, silent := time.Now(), []ops.Failure{{Node: "b@sim"}}
	for _, after := range []struct {
		time   time.Duration
		silent []ops.Failure
		want   int
	}{{keepAlarms, silent, 1}, {keepAlarms + 1, silent, 0}, {time.Second, nil, 0}} {
		var last lastAlarms
		last.complete(&ops.Events{Alarms: []sysmon.Alarm{{Node: "b@sim"}}}, now)
		e := ops.Events{Silent: after.silent}
		last.complete(&e, now.Add(after.time))
		if len(e.Alarms) != after.want {
			t.Errorf("%+v: %v", after, e.Alarms)
		}
	}
}

func TestOneTroubleOfManyGroupsIsOneCard(t *testing.T) {
	var groups []ops.GroupStatus
	for i := range uint64(9) {
		groups = append(groups, opsfake.Group(i, 2))
		groups[i].Missing = 1
	}
	n := banyantest.Node(t)
	opsfake.Serve(t, n, ops.DatabaseFeature, opsfake.DatabaseOf(groups...))
	says(t, New(n, Options{}), "/database", http.StatusOK,
		`Each of 9 groups: a replica is missing. Unreachable: <a href="./node?name=d%40h">d@h</a>.</li></ul>`)
}

// The drawing has a link to a silent node if the other end tells of it.
func TestLinkToASilentNodeIsDrawn(t *testing.T) {
	m := mapOf([]ops.Node{{Name: "a@h", Links: []ops.Link{{To: "b@h"}}},
		{Name: "b@h", Silent: "it gives no answer in time"}, {Name: "c@h", Silent: "it is not reached"}})
	if len(m.Lines) != 1 || m.Lines[0].Title != "a@h and b@h" {
		t.Errorf("%+v", m.Lines)
	}
}
