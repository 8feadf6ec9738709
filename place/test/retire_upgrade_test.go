// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/workflow"
)

// The sample has the kind "booth", from a release that recorded neither the names of a node nor unsaved singletons.
func TestFirstUpgradeOfSingletonIsNoRename(t *testing.T) {
	type ticker struct{ Ticks int }
	sample, err := os.ReadFile("../testdata/format-5-identity.backup")
	must(t, err)
	expectRename := func(c *servicetest.Cluster, added place.Placed) {
		t.Helper()
		if err := c.Update(0, added); !strings.Contains(fmt.Sprint(err), `place.Retire("booth")`) {
			t.Errorf("got %v, want the refusal of a rename", err)
		}
	}
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		expectRename(c, place.Singleton("stall", zeroState[booth])) // it has the fields of the kind
		expectRename(c, place.Entities("tickers", zeroState[ticker], place.Shards(1)))
		must(t, c.Update(0, place.Singleton("ticker", zeroState[ticker])))
	}, restoring(sample))
}

type logbook struct{ Entries int }

// namesBuild returns the program with which 116a1a9d wrote format-5-names.backup. It renames the declaration that has
// the name changed, or if that is a kind, moves it to or from a Store.
func namesBuild(changed string) []place.Placed {
	name := func(old string) string {
		if old == changed {
			return "renamed"
		}
		return old
	}
	kind := func(name string, inStore bool) place.Placed {
		if inStore != (name == changed) {
			return place.Entities(name, zeroState[logbook], place.Shards(1), place.Transactional(newCabinet()))
		}
		return place.Entities(name, zeroState[logbook], place.Shards(1))
	}
	sleep := func(r *workflow.Run, n int) (int, error) { return n, workflow.Sleep(r, "nap", 24*time.Hour) }
	history := place.Log[int](name("history"))
	return []place.Placed{
		place.Entities("book", zeroState[logbook], place.Shards(2), history, place.Log[int](name("audit"))),
		kind("outside", true),
		kind("inside", false),
		kind("volatile", false), // it was not saved
		history.Consume(name("feed"), func(context.Context, []place.Logged[int]) error { return nil }),
		place.Jobs(name("old_recount"), func(context.Context, int) error { return nil }),
		place.Cron(name("old_sweep"), "0 2 * * *", func(context.Context, time.Time) error { return nil }),
		workflow.Define(name("order"), sleep),
		workflow.Define(name("restock"), sleep),
	}
}

// hideJobTypes keeps from all nodes the job types that they are not given, as if each build were a binary.
func hideJobTypes(c *servicetest.Cluster) {
	nodelocal.Get[*placehook.Builds](c.Service(0).Node).HidesAll = true
}

func updateTo(c *servicetest.Cluster, node int, placed ...place.Placed) error {
	return c.UpdateService(node, place.Bundle(placed...))
}

// expectRetire checks that -check-state and a start both refuse a build, and ask for one call of Retire.
func expectRetire(t *testing.T, c *servicetest.Cluster, name string, placed ...place.Placed) {
	t.Helper()
	var problems []error
	_, err := friend.Of[place.Placer]().CheckStates(c.On(0), c.Service(0).DB, placed, func(f placehook.Finding) {
		if !f.Warning {
			problems = append(problems, f.Err)
		}
	})
	must(t, err)
	for _, got := range []string{fmt.Sprint(problems), fmt.Sprint(updateTo(c, 0, placed...))} {
		if !strings.Contains(got, `place.Retire("`+name+`")`) || strings.Count(got, "place.Retire") != 1 {
			t.Errorf("got %s, want one refusal for %s", got, name)
		}
	}
}

func TestRenameWithFirstUpgradeIsRefused(t *testing.T) {
	sample, err := os.ReadFile("../testdata/format-5-names.backup")
	must(t, err)
	retire := map[string]string{"history": "history", "audit": "audit", "feed": "feed", "old_recount": "old_recount",
		"old_sweep": "old_sweep", "order": "order", "restock": "restock", "outside": "store/outside", "inside": "database/inside"}
	for _, changed := range slices.Sorted(maps.Keys(retire)) {
		t.Run(changed, func(t *testing.T) {
			servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
				build := namesBuild(changed)
				hideJobTypes(c)
				expectRetire(t, c, retire[changed], build...)
				must(t, updateTo(c, 0, append(build, place.Retire(retire[changed]))...))
				must(t, updateTo(c, 0, namesBuild("")...)) // a rollback
			}, restoring(sample))
		})
	}
}

func TestFirstUpgradeAdmitsOrdinaryBuilds(t *testing.T) {
	sample, err := os.ReadFile("../testdata/format-5-names.backup")
	must(t, err)
	var ran events
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		must(t, updateTo(c, c.AddWithRoles("worker"), ran.job("resize"))) // it declares only its part
		must(t, updateTo(c, 0, append(namesBuild(""), ran.job("added"))...))
	}, restoring(sample))
}

// Node 0 stands for a binary of 116a1a9d: it has no record, and the pending job "old_mail" may be its own.
func TestFirstUpgradeAdmitsOneOfTwoBinaries(t *testing.T) {
	sample, err := os.ReadFile("../testdata/format-5-unpassed-job.backup")
	must(t, err)
	var ran events
	inside := place.Entities("inside", zeroState[logbook], place.Shards(1))
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		hideJobTypes(c)
		must(t, updateTo(c, c.Add(), inside, ran.job("resize")))
		renamed := []place.Placed{inside, ran.job("renamed_mail")}
		expectRetire(t, c, "old_mail", renamed...) // all other nodes have a record now
		must(t, updateTo(c, 0, append(renamed, place.Retire("old_mail"))...))
	}, restoring(sample))
}

func TestJobOfConsumerIsNoLackedJobType(t *testing.T) {
	rooms := newChatRooms()
	var sink pickySink
	build := []place.Placed{rooms.kind, rooms.log.Consume("sink", sink.load)}
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx, operator := c.On(0), nodeOf(c, 0)
		rooms.say(t, c, "a", "bad")
		c.Pass(time.Minute)
		must(t, operator.PauseJobs(ctx, "consumer/sink"))
		c.Pass(10 * time.Second)
		must(t, operator.RetryDeadLetter(ctx, lettersBySender(t, ctx)["room:a"].ID))
		c.Pass(10 * time.Second)
		next := append(build, sink.job("added"))
		_, err := friend.Of[place.Placer]().CheckStates(ctx, c.Service(0).DB, next, func(f placehook.Finding) {
			t.Errorf("got the finding %+v", f)
		})
		must(t, err)
		var pending []string
		must(t, friend.Of[place.Placer]().Work(ctx, c.Service(0).DB, next, func(w placehook.Work) {
			pending = append(pending, w.What)
			if w.Missing != "" {
				t.Errorf("a rehearsal would report %+v", w)
			}
		}))
		if !slices.Contains(pending, `job "consumer/sink"`) {
			t.Errorf("the pending work is %q", pending)
		}
		must(t, c.Update(0, next...))
	}, build...)
}
