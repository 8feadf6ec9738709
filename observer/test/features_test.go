// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/latency"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/service/servicetest"
)

// visit returns a page, which must have the status code and all the texts.
func visit(t *testing.T, h http.Handler, path string, code int, want ...string) string {
	t.Helper()
	r := httptest.NewRequest("GET", "http://127.0.0.1:4040"+path, nil)
	r.Header.Set("Authorization", "Bearer "+h.(*observer.Observer).Secret())
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if w.Code != code {
		t.Errorf("%s: status %d, want %d:\n%s", path, w.Code, code, w.Body)
	}
	for _, text := range want {
		if !strings.Contains(w.Body.String(), text) {
			t.Errorf("%s lacks %q:\n%s", path, text, w.Body)
		}
	}
	return w.Body.String()
}

// expectMenu checks the entries of the menu that depend on what the nodes use.
func expectMenu(t *testing.T, h http.Handler, want string) {
	t.Helper()
	nav := regexp.MustCompile(`(?s)<nav.*</nav>`).FindString(visit(t, h, "/tree", 200))
	entries := regexp.MustCompile(`Service<|Entities|Jobs|Workflows|Database`).FindAllString(nav, -1)
	if got := strings.ReplaceAll(strings.Join(entries, " "), "<", ":"); got != want {
		t.Errorf("the menu has %q, want %q", got, want)
	}
}

func TestPagesWithoutPlaceOrDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		h := observer.New(n, observer.Options{Local: observer.Inspector})
		expectMenu(t, h, "")
		visit(t, h, "/entities", 200, "No node declares an entity kind")
		visit(t, h, "/job-queues", 200, "No node has a job type")
		visit(t, h, "/workflow-runs", 200, "No node has workflows")
		visit(t, h, "/dead-letters", 200, "There are no dead letters")
		visit(t, h, "/database", 200, "runs a database")
		for path, absent := range map[string]string{
			"/groups":                        "Placed processes",
			"/tables":                        "/database",
			"/latency":                       "Wake-ups",
			"/node?name=" + string(n.Name()): "quorum",
		} {
			if body := visit(t, h, path, 200); strings.Contains(body, absent) {
				t.Errorf("%s has %q:\n%s", path, absent, body)
			}
		}
	})
}

// The page does not need package place, and the database may start later and on another node.
func TestDatabasePageWithOnlyDB(t *testing.T) {
	for _, at := range []string{"db@sim", "web@sim"} {
		synctest.Test(t, func(t *testing.T) {
			sim := banyantest.Cluster(t, banyantest.Nodes("db@sim", "web@sim"))
			sim.Connect()
			n := sim.Node(at)
			h := observer.New(n, observer.Options{Local: observer.Inspector})
			expectMenu(t, h, "")
			visit(t, h, "/database", 200, "runs a database")

			d, err := db.Start(t.Context(), sim.Node("db@sim"), db.Options{Expect: []banyan.Atom{"db@sim"}})
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			for _, where := range []db.Storage{db.Disk, db.RAM, db.DiskRAM} {
				table, err := db.NewTable[string, string](t.Context(), d, "checks_"+string('a'+rune(where)), db.Stored(where))
				if err == nil {
					err = d.Update(t.Context(), func(tx *db.Tx) error { return table.Put(tx, "home", "reachable") })
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			<-time.After(10 * time.Second)
			expectMenu(t, h, "Database")
			visit(t, h, "/database", 200, "db@sim", "Raft groups", "checks_a",
				">"+db.Disk.String()+"<", ">"+db.RAM.String()+"<", strings.ReplaceAll(db.DiskRAM.String(), "+", "&#43;"))
			visit(t, h, "/database", 200, "/rows?table=checks_a")
			visit(t, h, "/rows?table=checks_a", 200, "reachable")

			sim.Isolate("web@sim")
			<-time.After(5 * time.Second)
			expectMenu(t, h, "Database")
		})
	}
}

// A node without package place shows the entities of the others.
func TestMenuFollowsOtherNodes(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx := c.Dial("web@sim")
		n := banyan.NodeOf(ctx)
		via := []banyan.Atom{c.Service(0).Node.Name()}
		expectMenu(t, observer.New(n, observer.Options{Through: via}), "Service: Entities Jobs Database")
		h := observer.New(n, observer.Options{})
		expectMenu(t, h, "Service: Entities Jobs Database")
		visit(t, h, "/entities", 200, "wallet")
		visit(t, h, "/latency", 200, "Wake-ups", "Calls to servers")
	}, wallets)
}

type prober struct{}

type probe struct{ Takes time.Duration }

func (m probe) Call(*prober, *banyan.Self) (bool, error) {
	<-time.After(m.Takes)
	return true, nil
}

type (
	remoteProbe struct{}
	routedProbe struct{}
)

func (remoteProbe) Call(*prober, *banyan.Self) (bool, error) { return true, nil }
func (routedProbe) Call(*prober, *banyan.Self) (bool, error) { return true, nil }

func init() { banyan.RegisterCall[remoteProbe]("") }

type oneProber struct{ ref banyan.Ref[*prober] }

func (p oneProber) ResolveAll(context.Context) ([]banyan.Ref[*prober], error) {
	return []banyan.Ref[*prober]{p.ref}, nil
}

func TestLatencyOfPlainCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := banyantest.Cluster(t, banyantest.Nodes("a@sim", "b@sim"), banyantest.Latency(time.Millisecond, time.Millisecond))
		sim.Connect()
		a, b := sim.Node("a@sim"), sim.Node("b@sim")
		ref, err := banyan.SpawnState(a, &prober{}, banyan.Name("prober"))
		if err != nil {
			t.Fatal(err)
		}
		router := route.New[*prober](a, oneProber{ref})
		callAll := func() {
			t.Helper()
			_, local := banyan.Call(a.Context(t.Context()), ref, probe{30 * time.Millisecond})
			_, remote := banyan.Call(b.Context(t.Context()), banyan.At[*prober]("prober", "a@sim"), remoteProbe{})
			_, routed := banyan.Call(a.Context(t.Context()), router, routedProbe{})
			_, withoutNode := banyan.Call(t.Context(), router, routedProbe{})
			if local != nil || remote != nil || routed != nil || withoutNode != nil {
				t.Fatal(local, remote, routed, withoutNode)
			}
		}
		h := observer.New(a, observer.Options{})
		callAll()
		visit(t, h, "/latency", 200, "None in this period")
		for range 10 {
			callAll()
		}
		<-time.After(2 * time.Second)
		visit(t, h, "/latency", 200, "*observer_test.prober", ">30<", ">2.00<", "≤ 0.10")
		var page struct {
			Sections []struct{ Rows []struct{ Message string } }
		}
		if err := json.Unmarshal([]byte(visit(t, h, "/latency?format=json&node=b@sim", 200)), &page); err != nil {
			t.Fatal(err)
		}
		if rows := page.Sections[0].Rows; len(rows) != 1 || rows[0].Message != "observer_test.remoteProbe" {
			t.Errorf("b@sim reports %v", rows)
		}
		list, _ := latency.Of(a).Plain.Recent()
		if len(list) != 2 || min(list[0].Count(), list[1].Count()) != 10 || list[0].Count()+list[1].Count() != 30 {
			t.Errorf("want ten local and twenty routed calls, and none of Banyan's own: %v", list)
		}

		<-time.After(latency.Linger + time.Second)
		callAll()
		if latency.Of(a).Plain.Active() || latency.Of(b).Plain.Active() {
			t.Error("calls are still timed after the last visit")
		}
	})
}
