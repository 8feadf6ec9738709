// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// The builds open a wallet with different amounts, so the balance shows which of them made the first commit.
func TestEveryDeploy(t *testing.T) {
	needs.Time(t)
	build := func(cents int) *place.Kind[*wallet] {
		return place.Entities("small", func(context.Context, *banyan.Self) (*wallet, error) {
			return &wallet{Cents: cents, Seen: map[string]bool{}}, nil
		}, place.Transactional(), place.Shards(2))
	}
	current, next := build(100), build(200)
	var starts atomic.Int64
	var balances []int
	servicetest.EveryDeploy(t, func(c *servicetest.Cluster) {
		_, err := banyan.Call(c.On(0), current.Of("ann"), adjust{"deposit", 1})
		if c.Deployed() {
			_, err = banyan.Call(c.On(0), next.Of("ann"), adjust{"deposit", 1})
		}
		if err != nil {
			t.Error(err)
		}
	}, func(c *servicetest.Cluster) error {
		cents, err := banyan.Call(c.On(0), next.Of("ann"), balance{})
		balances = append(balances, cents)
		return err
	}, []any{current}, []any{next, countStarts(&starts)})
	if want := "[101 201 101 101 201]"; fmt.Sprint(balances) != want || starts.Load() != 5*3 {
		t.Errorf("got balances %v and %d starts of the next build, want %s and 15", balances, starts.Load(), want)
	}
}

func TestEveryDeployReportsRefusedBuild(t *testing.T) {
	needs.Time(t)
	if inChild() {
		servicetest.EveryDeploy(t, func(c *servicetest.Cluster) {
			for {
				if _, err := banyan.Call(c.On(0), leases.Of("ann"), signLease{leasesBegin}); err == nil {
					return
				}
			}
		}, nil, []any{leases, leaseLetters}, []any{leasesOf[struct{ Rent []string }]()})
		return
	}
	wantText(t, runChild(t), "start the next build", "Rent")
	wantText(t, runChild(t, "BANYAN_CRASH=#1"), "start the next build", "<- DEPLOY")
}

// Each build works alone, so only a held rollout shows that they use different units.
func TestEveryDeployFindsFaultOfMixedCluster(t *testing.T) {
	needs.Time(t)
	if !inChild() {
		wantText(t, runChild(t), "a held rollout that has not reached", "check failed", "the builds disagree")
		return
	}
	current, next := relays("cents"), relays("euros")
	var failed error
	servicetest.EveryDeploy(t, func(c *servicetest.Cluster) {
		_, failed = banyan.Call(c.On(0), current.Of("ann"), relay{To: "bob"})
	}, func(*servicetest.Cluster) error {
		if failed != nil && strings.Contains(failed.Error(), "the builds disagree") {
			return failed
		}
		return nil
	}, []any{current}, []any{next})
}

type relayState struct {
	Calls int
	unit  string                   `place:"-"`
	kind  *place.Kind[*relayState] `place:"-"`
}

type relay struct{ To, Unit string }

func (m relay) Call(s *relayState, self *banyan.Self) (bool, error) {
	s.Calls++
	if m.To != "" {
		return banyan.Call(self, s.kind.Of(m.To), relay{Unit: s.unit})
	}
	if m.Unit != s.unit {
		return false, errors.New("the builds disagree")
	}
	return true, nil
}

func init() { banyan.RegisterCall[relay]("%relay") }

func relays(unit string) (kind *place.Kind[*relayState]) {
	return place.Entities("relay", func(context.Context, *banyan.Self) (*relayState, error) {
		return &relayState{unit: unit, kind: kind}, nil
	}, place.Transactional(), place.Shards(16))
}

func TestUpdateServiceChangesOneNode(t *testing.T) {
	var mails atomic.Int32
	mail := place.Jobs("new_mail", func(context.Context, int) error {
		mails.Add(1)
		return nil
	}, place.MaxAttempts(1))
	report := place.Jobs("report", func(context.Context, int) error { return nil })
	routes := func(version string) service.Option {
		errClosed := service.Error("update_closed_"+version, http.StatusGone, "closed")
		return service.HTTP(func(*service.Service) http.Handler {
			return service.Handle(func(*http.Request) (bool, error) { return false, errClosed })
		})
	}
	quiet := slog.New(slog.DiscardHandler)
	current := []any{report, routes("v1")}
	next := []any{report, mail, routes("v2"), service.With(banyan.WithLogger(quiet))}

	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		expect := func(err error, versions ...string) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			for node, version := range versions {
				w := c.Serve(node, httptest.NewRequest("GET", "/", nil))
				logs := c.Service(node).Node.Logger().Enabled(t.Context(), slog.LevelError)
				if w.Code != http.StatusGone || !strings.Contains(w.Body.String(), version) || logs != (version == "v1") {
					t.Errorf("node %d answers %d %s and logs: %t; want %s", node, w.Code, w.Body, logs, version)
				}
			}
		}
		expect(c.UpdateService(1, next...), "v1", "v2", "v1")
		expect(c.Restart(1), "v1", "v2", "v1")
		expect(mail.Enqueue(c.On(1), 1, place.After(20*time.Second)))
		expect(c.UpdateService(1, current...), "v1", "v1", "v1")
		c.Pass(20 * time.Second)
		if mails.Load() != 0 {
			t.Error("a build has run a job type that it does not have")
		}
		for node := range 3 {
			expect(c.UpdateService(node, next...))
		}
		if mails.Load() != 1 {
			t.Errorf("the job ran %d times after the rollout", mails.Load())
		}
	}, current...)
}
