// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/boot/boottest"
	"github.com/banyan-go/banyan/db"
)

// arcade is a cluster, and a load balancer in front of it.
type arcade struct {
	*boottest.Sim
	t       *testing.T
	clients atomic.Pointer[[]*http.Client]
}

func pass(d time.Duration) { <-time.After(d) }

func play(t *testing.T, f func(*arcade)) {
	*address = ":8080"
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		program := func(self *banyan.Self) error {
			founders := []banyan.Atom{"a@sim", "b@sim", "c@sim"}
			return run(self, db.Options{Dir: dir + "/" + string(self.Node().Name()), Expect: founders})
		}
		a := &arcade{Sim: boottest.Cluster(t, program, banyantest.Nodes("a@sim", "b@sim", "c@sim")), t: t}
		pass(5 * time.Second)
		a.balance("a@sim", "b@sim", "c@sim")
		f(a)
	})
}

func (a *arcade) balance(nodes ...string) {
	var clients []*http.Client
	for _, name := range nodes {
		clients = append(clients, a.Client(name))
	}
	a.clients.Store(&clients)
}

func (a *arcade) client() *http.Client {
	clients := *a.clients.Load()
	return clients[rand.N(len(clients))]
}

// do sends a request once, and decodes the response into out.
func (a *arcade) do(request string, in, out any) error {
	method, path, _ := strings.Cut(request, " ")
	body, _ := json.Marshal(in)
	r, _ := http.NewRequest(method, "http://game:8080"+path, bytes.NewReader(body))
	response, err := a.client().Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s %v", request, response.Status, body, err)
	}
	return json.Unmarshal(body, out)
}

func get[T any](a *arcade, request string) (out T) {
	a.t.Helper()
	if err := a.do(request, nil, &out); err != nil {
		a.t.Error(err)
	}
	return out
}

func TestJoinDrainAndDeployLoseNoMove(t *testing.T) {
	play(t, func(a *arcade) {
		var stop atomic.Bool
		var players sync.WaitGroup
		acknowledged := make([]int, 6)
		for i := range acknowledged {
			players.Go(func() {
				for ; !stop.Load(); pass(200 * time.Millisecond) {
					if err := a.do(fmt.Sprintf("POST /rooms/r%d/moves", i), Move{"ann", acknowledged[i] + 1}, new(Player)); err != nil {
						a.t.Error(err)
						return
					}
					acknowledged[i]++
				}
			})
		}
		nodes := []string{"a@sim", "b@sim", "c@sim"}
		a.Start("d@sim")
		pass(2 * time.Second)
		for i, name := range nodes {
			a.balance(slices.Delete(slices.Clone(nodes), i, i+1)...)
			a.Drain(name)
			a.Restart(name)
			pass(2 * time.Second)
		}
		a.Drain("d@sim")
		stop.Store(true)
		players.Wait()
		for i, want := range acknowledged {
			got := get[Frame](a, fmt.Sprintf("GET /rooms/r%d", i)).Players["ann"].Moves
			get[banyan.Atom](a, fmt.Sprintf("POST /rooms/r%d/finish", i))
			if got != want || want < 30 {
				a.t.Errorf("room %d has %d moves, and %d were acknowledged", i, got, want)
			}
		}
		get[banyan.Atom](a, "POST /rooms/r0/finish") // a repeat
		total := 0
		for _, moves := range acknowledged {
			total += moves
		}
		if got := get[[]Rank](a, "GET /top/5"); !slices.Equal(got, []Rank{{total, "ann"}}) {
			a.t.Errorf("the leaderboard has %v, want %d for ann", got, total)
		}
		if got := get[Standing](a, "GET /players/bob"); got != (Standing{0, 2}) {
			a.t.Errorf("bob has %+v", got)
		}
	})
}

func TestMatchWatchAndKill(t *testing.T) {
	play(t, func(a *arcade) {
		first := make(chan Match)
		go func() { first <- get[Match](a, "POST /seek/ann") }()
		pass(time.Second)
		match := get[Match](a, "POST /seek/bob")
		if other := <-first; other.Room != match.Room || !slices.Equal(match.Players, []string{"ann", "bob"}) {
			a.t.Fatalf("the players got %+v and %+v", other, match)
		}

		response, err := a.client().Get("http://game:8080/rooms/" + match.Room + "/events?player=ann")
		if err != nil {
			a.t.Fatal(err)
		}
		var frame Frame
		for lines := bufio.NewScanner(response.Body); frame.Tick < 700 && lines.Scan(); { // longer than the idle time
			if text, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				_ = json.Unmarshal([]byte(text), &frame)
			}
		}
		response.Body.Close()
		if frame.Tick != 700 || len(frame.Viewers) != 1 || frame.Viewers[0].ID != "ann" {
			a.t.Errorf("the last frame is %+v", frame)
		}

		a.balance(slices.DeleteFunc([]string{"a@sim", "b@sim", "c@sim"}, func(n string) bool { return n == string(frame.Node) })...)
		a.Kill(string(frame.Node))
		if after := get[Frame](a, "GET /rooms/"+match.Room); after.Node == frame.Node || after.Tick >= frame.Tick {
			a.t.Errorf("after a kill it has %+v, want a new room on another node", after)
		}
		pass(61 * time.Second)
		if left := get[map[banyan.Atom]int](a, "GET /where"); len(left) > 0 {
			a.t.Errorf("idle rooms are left: %v", left)
		}
	})
}
