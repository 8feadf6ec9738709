// SPDX-License-Identifier: Apache-2.0

package boottest_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/boot/boottest"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

// journal records what the processes of a cluster do.
type journal struct {
	mu      sync.Mutex
	entries []entry
}

type entry struct{ node, key, what string }

func (j *journal) add(self *banyan.Self, key, what string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = append(j.entries, entry{string(self.Node().Name()), key, what})
}

// take returns the entries since its last call.
func (j *journal) take() []entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	entries := j.entries
	j.entries = nil
	return entries
}

type room struct {
	key     string
	journal *journal
}

func (r *room) Terminate(self *banyan.Self, _ error) { r.journal.add(self, r.key, "stop") }

type tick struct{}

func (tick) Cast(r *room, self *banyan.Self) error {
	r.journal.add(self, r.key, "tick")
	return nil
}

type where struct{}

func (where) Call(_ *room, self *banyan.Self) (string, error) { return string(self.Node().Name()), nil }

func init() { banyan.RegisterCall[where]("%where") }

const roomCount = 12

// game runs rooms that tick, and a plain process that polls. GET /{key} returns the node of a room.
func game(t *testing.T, j *journal) *boottest.Sim {
	rooms := roster.New("rooms", func(_ context.Context, self *banyan.Self, key string, _ int) (*room, error) {
		j.add(self, key, "start")
		banyan.CastEvery(self, 100*time.Millisecond, tick{})
		return &room{key, j}, nil
	})
	mux := http.NewServeMux()
	mux.HandleFunc("/{key}", func(w http.ResponseWriter, r *http.Request) {
		node, err := banyan.Call(r.Context(), rooms.Of(r.PathValue("key")), where{})
		if err != nil {
			node = err.Error()
		}
		fmt.Fprint(w, node)
	})
	poller := supervisor.Process("poller", func(self *banyan.Self) error {
		for self.Err() == nil {
			_, _ = self.Receive(banyan.Within(self, 100*time.Millisecond)) // it times out
			j.add(self, "", "poll")
		}
		return nil
	})
	c := boottest.Cluster(t, func(self *banyan.Self) error {
		server := boot.HTTP(":80", mux, health.Options{})
		return app.Run(self, self.Node(), supervisor.New("game", supervisor.OneForOne, rooms.Spec(), poller, server))
	}, banyantest.Nodes("a@sim", "b@sim", "c@sim"))
	for key := range roomCount {
		if err := rooms.Add(c.Node("b@sim").Context(t.Context()), fmt.Sprint(key), 0); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func fetch(client *http.Client, path string) string {
	response, err := client.Get("http://game/" + path)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // a part of it is no expected result
	return string(body)
}

// settled checks that each room ticks on just the node that serves it, which is among nodes. It returns their rooms.
func settled(t *testing.T, c *boottest.Sim, j *journal, nodes ...string) map[string][]string {
	t.Helper()
	<-time.After(10 * time.Second)
	j.take()
	<-time.After(time.Second)
	entries, client, rooms := j.take(), c.Client("b@sim"), map[string][]string{}
	for i := range roomCount {
		key := fmt.Sprint(i)
		node := fetch(client, key)
		if !slices.Contains(nodes, node) || !slices.Contains(entries, entry{node, key, "tick"}) {
			t.Fatalf("room %s does not run on one of %v: %s", key, nodes, node)
		}
		if slices.ContainsFunc(entries, func(e entry) bool { return e.key == key && e.node != node }) {
			t.Fatalf("room %s runs twice", key)
		}
		rooms[node] = append(rooms[node], key)
	}
	if len(rooms) != len(nodes) {
		t.Fatalf("not all of %v have rooms: %v", nodes, rooms)
	}
	return rooms
}

func TestPausedNodeLearnsAfterwardsThatItWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &journal{}
		c := game(t, j)
		c.Start("d@sim")
		settled(t, c, j, "a@sim", "b@sim", "c@sim", "d@sim")
		c.Drain("a@sim")
		rooms := settled(t, c, j, "b@sim", "c@sim", "d@sim")["c@sim"]

		const pause = 20 * time.Second
		client, probed, meanwhile := c.Client("c@sim"), make(chan string, 1), make(chan []entry, 1)
		time.AfterFunc(time.Second, func() { probed <- fetch(client, "health/live") })
		time.AfterFunc(pause-time.Millisecond, func() {
			if len(probed) > 0 {
				t.Error("the paused node has served a request")
			}
			meanwhile <- j.take()
		})
		synctest.Wait()
		j.take()
		c.Pause("c@sim", pause)
		during := <-meanwhile
		if i := slices.IndexFunc(during, func(e entry) bool { return e.node == "c@sim" }); i >= 0 {
			t.Errorf("the paused node has run: %v", during[i])
		}
		<-time.After(time.Second)
		after := j.take()
		for _, key := range rooms {
			if !slices.ContainsFunc(during, func(e entry) bool { return e.key == key && e.what == "start" }) {
				t.Errorf("room %s was not replaced during the pause", key)
			}
			if !slices.Contains(after, entry{"c@sim", key, "stop"}) {
				t.Errorf("the old process of room %s did not stop after the pause", key)
			}
		}
		expect(t, probed, "live\n")
		settled(t, c, j, "b@sim", "c@sim", "d@sim")

		c.Kill("d@sim")
		settled(t, c, j, "b@sim", "c@sim")
	})
}
