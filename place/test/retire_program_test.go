// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

type countEntry struct{ By int }

func (m countEntry) Call(b *logbook, _ *banyan.Self) (int, error) {
	b.Entries += m.By
	return b.Entries, nil
}

func init() { banyan.RegisterCall[countEntry]("%count_entry") }

func TestMoveToOrFromStoreIsRefused(t *testing.T) {
	type declare func(place.Option) (place.Placed, banyan.Dest[*logbook])
	for sort, declare := range map[string]declare{
		"kind": func(o place.Option) (place.Placed, banyan.Dest[*logbook]) {
			kind := place.Entities("book", zeroState[logbook], o, place.Shards(1))
			return kind, kind.Of("a")
		},
		"singleton": func(o place.Option) (place.Placed, banyan.Dest[*logbook]) {
			single := place.Singleton("book", zeroState[logbook], o)
			return single, single
		},
	} {
		for from, to := range map[string]string{"database": "store", "store": "database"} {
			t.Run(sort+" to "+to, func(t *testing.T) {
				homes := map[string]place.Option{"database": place.Transactional(), "store": place.Transactional(newCabinet())}
				before, book := declare(homes[from])
				after, _ := declare(homes[to])
				servicetest.Run(t, 1, func(c *servicetest.Cluster) {
					_, err := banyan.Call(c.On(0), book, countEntry{7})
					must(t, err)
					expectRetire(t, c, from+"/book", after)
					must(t, c.Update(0, after, place.Retire(from+"/book")))
					must(t, c.Update(0, before)) // a rollback
					if got, err := banyan.Call(c.On(0), book, countEntry{}); got != 7 || err != nil {
						t.Errorf("got %d, %v; want 7", got, err)
					}
				}, before)
			})
		}
	}
}

// asInProduction makes a node take all job types of this binary for those of its program.
var asInProduction = service.Before(func(_ context.Context, s *service.Service) (service.Running, error) {
	nodelocal.Set[*placehook.Builds](s.Node, nil)
	nodelocal.Set(s.Node, placehook.SoleProgram(true))
	return nil, nil
})

func TestStartRefusesOmittedCron(t *testing.T) {
	declare := func() place.Placed {
		return place.Cron("omitted", "0 2 * * *", func(context.Context, time.Time) error { return nil })
	}
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		worker := c.AddWithRoles("worker")
		declare()
		must(t, c.UpdateService(worker, asInProduction))
		declare()
		err := c.UpdateService(0, asInProduction)
		if !strings.Contains(fmt.Sprint(err), `cron job "omitted" would not be scheduled`) {
			t.Errorf("got %v, want a refusal", err)
		}
		must(t, c.UpdateService(0, asInProduction, place.Retire("omitted")))
		must(t, c.UpdateService(0, asInProduction, declare()))
	}, servicetest.FewShards())
}

// No test declares the job type "old_mail", of which the sample has a job.
func TestRenameToJobTypeThatIsNotPassedIsRefused(t *testing.T) {
	sample, err := os.ReadFile("../testdata/format-5-unpassed-job.backup")
	must(t, err)
	place.Jobs("new_mail", func(context.Context, int) error { return nil })
	inside := place.Entities("inside", zeroState[logbook], place.Shards(1))
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		err := c.UpdateService(0, asInProduction, inside)
		for _, want := range []string{`"new_mail"`, `place.Retire("old_mail")`} {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want a refusal with %s", err, want)
			}
		}
		must(t, c.UpdateService(0, asInProduction, inside, place.Retire("old_mail")))
	}, restoring(sample))
}
