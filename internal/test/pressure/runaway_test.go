// SPDX-License-Identifier: Apache-2.0

//go:build linux

package pressure

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

// chore is an entity that gets work by a post, a reminder or a job.
type chore struct{ Done int }

var chores = place.Entities("chore", func(context.Context, *banyan.Self) (*chore, error) { return &chore{}, nil })

// work never returns if it is Endless. Both variants have the same message type, which is the hard case.
type work struct{ Endless bool }

func (w work) Cast(c *chore, _ *banyan.Self) error {
	for w.Endless {
		continue
	}
	c.Done++
	return nil
}

type remind struct{ Work work }

func (r remind) Cast(_ *chore, self *banyan.Self) error {
	return place.Remind(self, "work", time.Now(), reminded(r.Work))
}

type reminded work

func (r reminded) Cast(c *chore, self *banyan.Self) error { return work(r).Cast(c, self) }

type choreJob struct {
	Key  string
	Work work
}

var choreJobs = place.Jobs("chore job", func(ctx context.Context, j choreJob) error {
	for j.Work.Endless {
		continue
	}
	return place.Post(ctx, chores.Of(j.Key), j.Work)
})

type countDone struct{}

func (countDone) Call(c *chore, _ *banyan.Self) (int, error) { return c.Done, nil }

func init() {
	banyan.RegisterCast[work]("%work")
	banyan.RegisterCast[remind]("%remind")
	place.RegisterReminder[reminded]("%reminded")
	banyan.RegisterCall[countDone]("%count_done")
}

func addRunawayRoutes(mux *http.ServeMux, s *service.Service) {
	mux.Handle("POST /chores/{way}/{key}", service.Handle(func(r *http.Request) (bool, error) {
		key := r.PathValue("key")
		w := work{Endless: strings.HasPrefix(key, "endless")}
		switch r.PathValue("way") {
		case "post":
			return true, place.Post(r.Context(), chores.Of(key), w)
		case "reminder":
			return true, place.Post(r.Context(), chores.Of(key), remind{w})
		}
		return true, choreJobs.Enqueue(r.Context(), choreJob{key, w})
	}))
	mux.Handle("GET /chores/{key}", service.Handle(func(r *http.Request) (int, error) {
		return banyan.Call(r.Context(), chores.Of(r.PathValue("key")), countDone{})
	}))
	mux.Handle("POST /runaways/{count}", service.Handle(func(r *http.Request) (int, error) {
		count, err := strconv.Atoi(r.PathValue("count"))
		for i := 0; i < count && err == nil; i++ {
			var server banyan.Ref[*chore]
			server, err = banyan.SpawnState(s.Node, &chore{})
			if err == nil {
				err = banyan.Cast(r.Context(), server, work{Endless: true})
			}
		}
		return count, err
	}))
}

func (c *cluster) request(method, path string) string {
	c.t.Helper()
	body, err := harness.Request(c.t.Context(), c.Client, method, "http://"+c.Nodes[0].Addr+path)
	harness.Check(c.t, err)
	return strings.TrimSpace(string(body))
}

// TestDurableWorkNextToRunaways sends cheap work after work of the same types that never returns.
func TestDurableWorkNextToRunaways(t *testing.T) {
	c := startCluster(t)
	ways := []string{"post", "reminder", "job"}
	for _, way := range ways {
		for i := range 15 { // a node runs 16 jobs of a type at once
			c.request("POST", fmt.Sprintf("/chores/%s/endless-%s%d", way, way, i))
		}
	}
	pass(3 * time.Second)
	for _, way := range ways {
		for i := range 6 {
			c.request("POST", fmt.Sprintf("/chores/%s/%s%d", way, way, i))
		}
	}
	pass(recoveryTime)
	for _, way := range ways {
		for i := range 6 {
			if done := c.request("GET", fmt.Sprint("/chores/", way, i)); done != "1" {
				t.Errorf("%s %d has taken effect %s times", way, i, done)
			}
		}
	}
	c.expectLeasesKept()
}

// TestLeaseNextToRunaways starts handlers that never return on one node.
func TestLeaseNextToRunaways(t *testing.T) {
	c := startCluster(t)
	c.measure(10, 3*time.Second)
	c.request("POST", "/runaways/1000")
	if r := c.measure(10, 30*time.Second); r.PerSecond == 0 {
		t.Error("nothing was served")
	}
	if len(c.logged(`alarm: long wait for a turn.*pressure\.work`)) == 0 {
		t.Error("no alarm names the message type")
	}
	c.expectLeasesKept()
}
