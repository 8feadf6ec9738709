// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/doze"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

const (
	fullDay = 24 * time.Hour
	// onTime is how long after its time an event may happen: a few round trips.
	onTime = 50 * time.Millisecond
)

// diary compares the events of a test with those that it expects. As a slog.Handler it collects warnings.
type diary struct {
	mu        sync.Mutex
	got, want []diaryEntry
	warnings  []string
}

type diaryEntry struct {
	what string
	at   time.Time
}

func (d *diary) record(what string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.got = append(d.got, diaryEntry{what, time.Now()})
}

func (d *diary) expect(what string, at time.Time) { d.want = append(d.want, diaryEntry{what, at}) }

// check fails the test unless exactly the expected events have happened, in order and on time.
func (d *diary) check(t *testing.T) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	slices.SortStableFunc(d.want, func(a, b diaryEntry) int { return a.at.Compare(b.at) })
	for i := range min(len(d.got), len(d.want)) {
		got, want := d.got[i], d.want[i]
		if late := got.at.Sub(want.at); got.what != want.what || late < -time.Microsecond || late > onTime {
			t.Fatalf("event %d is %q at %v, want %q at %v", i, got.what, got.at, want.what, want.at)
		}
	}
	if len(d.got) != len(d.want) {
		t.Errorf("%d events, want %d", len(d.got), len(d.want))
	}
}

func (d *diary) takeWarnings() (list []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	list, d.warnings = d.warnings, nil
	return list
}

func (d *diary) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }
func (d *diary) WithAttrs([]slog.Attr) slog.Handler           { return d }
func (d *diary) WithGroup(string) slog.Handler                { return d }

func (d *diary) Handle(_ context.Context, r slog.Record) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.warnings = append(d.warnings, r.Message)
	return nil
}

// subscriber is an entity that records its events in the diary.
type subscriber struct{ Events int }

type (
	// plan asks for the event What, by the means How.
	plan struct {
		How, What string
		In        time.Duration
	}
	happen   struct{ What string }
	midnight struct{}
	// identify returns the node and the token of the entity.
	identify struct{}
)

func init() {
	banyan.RegisterCall[plan]("%months_plan")
	banyan.RegisterCall[identify]("%months_identify")
	place.RegisterReminder[happen]("%months_happen")
	place.RegisterReminder[midnight]("%months_midnight")
}

func startSubscriber(context.Context, *banyan.Self) (*subscriber, error) { return &subscriber{}, nil }

var (
	subscribers = place.Entities("subscriber", startSubscriber, place.Transactional())
	visitors    = place.Entities("visitor", startSubscriber, place.Transactional(), place.Shards(4),
		place.Idle(7*time.Hour), place.ExpireAfter(10*fullDay))
	treasurer = place.Singleton("treasurer", startSubscriber, place.Transactional())

	// reports fails until the time in its argument.
	reports = place.Jobs("months_report", func(ctx context.Context, r report) error {
		if time.Now().Before(r.FailsUntil) {
			service.Use[*diary](ctx).record("failed " + r.What)
			return errors.New("injected")
		}
		service.Use[*diary](ctx).record(r.What)
		return nil
	})
)

type report struct {
	What       string
	FailsUntil time.Time
}

func (m plan) Call(s *subscriber, self *banyan.Self) (ok bool, err error) {
	s.Events++
	switch m.How {
	case "reminder":
		err = place.Remind(self, m.What, time.Now().Add(m.In), happen{m.What})
	case "every":
		err = place.RemindEvery(self, m.What, m.In, happen{m.What})
	case "cron":
		err = place.RemindCron(self, m.What, "0 0 * * *", midnight{})
	case "timer":
		banyan.CastAfter[*subscriber](self, m.In, happen{m.What})
	case "post":
		err = place.Post(self, subscribers.Of(m.What), happen{m.What}, place.After(m.In))
	case "job":
		err = reports.Add(self, report{What: m.What}, place.After(m.In))
	case "failing job": // with the shortest jitter, the last of the 20 attempts is after 8 minutes
		err = reports.Add(self, report{m.What, time.Now().Add(m.In + 7*time.Minute)}, place.After(m.In))
	}
	return true, err
}

func (m happen) Cast(s *subscriber, self *banyan.Self) error {
	s.Events++
	if !place.Token(self).Valid() {
		m.What += " without a lease"
	}
	service.Use[*diary](self).record(m.What)
	return nil
}

func (midnight) Cast(_ *subscriber, self *banyan.Self) error {
	return reports.Add(self, report{What: "daily report"})
}

func (identify) Call(_ *subscriber, self *banyan.Self) (string, error) {
	return fmt.Sprint(self.Node().Name(), " ", place.Token(self)), nil
}

func (s *subscriber) Terminate(self *banyan.Self, _ error) {
	if place.Key(self) == "idler" {
		service.Use[*diary](self).record("idle")
	}
}

// runDiary runs f on three nodes.
func runDiary(t *testing.T, f func(*servicetest.Cluster, *diary)) {
	d := &diary{}
	provide := service.Provide(func(context.Context, *service.Service) (*diary, error) { return d, nil })
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		d.takeWarnings()
		f(c, d)
	}, subscribers, visitors, treasurer, provide, service.With(banyan.WithLogger(slog.New(d))), servicetest.FewShards())
}

func mustPlan(t *testing.T, ctx context.Context, to banyan.Dest[*subscriber], m plan) {
	t.Helper()
	if _, err := banyan.Call(ctx, to, m); err != nil {
		t.Errorf("%+v: %v", m, err)
	}
}

// holders returns the nodes and tokens of the singleton and of some entities.
func holders(t *testing.T, c *servicetest.Cluster) (list []string) {
	t.Helper()
	all := []banyan.Dest[*subscriber]{treasurer}
	for i := range 20 {
		all = append(all, subscribers.Of(fmt.Sprint(i)))
	}
	for _, to := range all {
		holder, err := banyan.Call(c.On(0), to, identify{})
		if err != nil {
			t.Errorf("call %v: %v", to, err)
		}
		list = append(list, holder)
	}
	return list
}

// passIdle is Pass, and fails the test unless all but an hour is skipped.
func passIdle(t *testing.T, c *servicetest.Cluster, d time.Duration) {
	t.Helper()
	clock := doze.Of(c.Service(0).Node)
	began := clock.Now()
	c.Pass(d)
	if ran := clock.Since(began); ran > time.Hour {
		t.Errorf("heartbeats ran for %v of %v", ran, d)
	}
}

// passSteadily is passIdle, and fails the test if anything moves or a node warns.
func passSteadily(t *testing.T, c *servicetest.Cluster, d *diary, length time.Duration) {
	t.Helper()
	before := holders(t, c)
	passIdle(t, c, length)
	if after := holders(t, c); !slices.Equal(before, after) {
		t.Errorf("the holders were\n%q, and are\n%q", before, after)
	}
	if list := d.takeWarnings(); len(list) > 0 {
		t.Errorf("warnings: %q", list)
	}
}

func TestPassNinetyDays(t *testing.T) {
	needs.Nightly(t)
	const month, accounts = 30 * fullDay, 200
	runDiary(t, func(c *servicetest.Cluster, d *diary) {
		began := time.Now()
		mustPlan(t, c.On(0), subscribers.Of("cron"), plan{How: "cron", What: "daily"})
		for day := 1; day <= 90; day++ {
			d.expect("daily report", began.Truncate(fullDay).Add(time.Duration(day)*fullDay))
		}
		for i := range accounts {
			// The periods differ, so that each firing finds the cluster idle.
			bill, month := fmt.Sprint("bill ", i), month-time.Duration(i)*10*time.Minute
			for n := range 3 {
				d.expect(bill, time.Now().Add(time.Duration(n+1)*month))
			}
			mustPlan(t, c.On(i%3), subscribers.Of(fmt.Sprint(i)), plan{"every", bill, month})
		}
		passSteadily(t, c, d, 3*month+time.Minute)
		d.check(t)
	})
}

func TestPassFiresEverythingOnTime(t *testing.T) {
	runDiary(t, func(c *servicetest.Cluster, d *diary) {
		random := rand.New(rand.NewPCG(1, 2))
		var work sync.WaitGroup
		defer work.Wait()
		for i := range 40 {
			how := []string{"reminder", "timer", "post", "job", "call", "outside post", "transaction", "sleep"}[i%8]
			what, in := fmt.Sprint(how, " ", i), time.Duration(random.Int64N(int64(20*fullDay)))
			ctx, to := c.On(random.IntN(3)), subscribers.Of(fmt.Sprint(i))
			d.expect(what, time.Now().Add(in))
			if i%8 < 4 {
				mustPlan(t, ctx, to, plan{how, what, in})
				continue
			}
			work.Go(func() {
				time.Sleep(in) //lint:sleep a timer of the user
				var err error
				switch how {
				case "call":
					_, err = banyan.Call(ctx, to, plan{})
					d.record(what)
				case "outside post":
					err = place.Post(ctx, to, happen{what})
				case "transaction":
					err = c.Service(0).DB.Update(c.On(0), func(tx *db.Tx) error { return place.PostTx(tx, to, happen{what}) })
				default:
					d.record(what)
				}
				if err != nil {
					t.Errorf("%s: %v", what, err)
				}
			})
		}
		const period = 50 * time.Hour
		for i := range 5 {
			d.expect("tick", time.Now().Add(time.Duration(i+1)*period))
		}
		ticks := time.Tick(period)
		work.Go(func() {
			for range 5 {
				<-ticks
				d.record("tick")
			}
		})

		began := time.Now()
		mustPlan(t, c.On(0), visitors.Of("idler"), plan{})
		d.expect("idle", began.Add(7*time.Hour))
		work.Go(func() {
			for _, offset := range []time.Duration{-time.Second, time.Second} {
				<-time.After(time.Until(began.Add(10*fullDay + offset)))
				if s, _, err := visitors.Peek(c.On(1), "idler"); err != nil || (s != nil) != (offset < 0) {
					t.Errorf("%v from its expiry the state is %v, %v", offset, s, err)
				}
			}
		})
		passSteadily(t, c, d, 20*fullDay)
		d.check(t)
	})
}

func TestPassRetriesJobsOnTime(t *testing.T) {
	runDiary(t, func(c *servicetest.Cluster, d *diary) {
		due := time.Now().Add(fullDay)
		mustPlan(t, c.On(0), subscribers.Of("ann"), plan{"failing job", "report", fullDay})
		passIdle(t, c, 2*fullDay)
		d.mu.Lock()
		defer d.mu.Unlock()
		limit := onTime
		for i, e := range d.got {
			if e.at.Sub(due) > limit || strings.HasPrefix(e.what, "failed") == (i == len(d.got)-1) {
				t.Errorf("attempt %d: %q after %v", i, e.what, e.at.Sub(due))
			}
			due, limit = e.at, min(200*time.Millisecond<<i, 2*time.Minute) // twice the backoff, for its jitter
		}
		if len(d.got) < 10 {
			t.Errorf("%d attempts", len(d.got))
		}
	})
}

func TestLongPassAfterPowerCut(t *testing.T) {
	needs.Time(t)
	runDiary(t, func(c *servicetest.Cluster, d *diary) {
		d.expect("trial", time.Now().Add(14*fullDay))
		mustPlan(t, c.On(0), subscribers.Of("ann"), plan{"reminder", "trial", 14 * fullDay})
		node := c.Where(subscribers, "ann")
		c.Sim.PowerOff(fmt.Sprintf("n%d@sim", node))
		c.Pass(15 * fullDay)
		d.check(t)
		c.Restart(node)
		holders(t, c)
	})
}

func TestFaultsAroundLongPass(t *testing.T) {
	needs.Nightly(t)
	runDiary(t, func(c *servicetest.Cluster, d *diary) {
		remind := func(in time.Duration) {
			for i := range 6 {
				what, in := fmt.Sprint("reminder ", len(d.want)), in+time.Duration(i)*time.Minute
				d.expect(what, time.Now().Add(in))
				mustPlan(t, c.On(0), subscribers.Of(fmt.Sprint(i)), plan{"reminder", what, in})
			}
		}
		without := func(node string) {
			t.Helper()
			if list := holders(t, c); slices.ContainsFunc(list, func(h string) bool { return strings.HasPrefix(h, node) }) {
				t.Errorf("%s is still a holder: %q", node, list)
			}
		}
		remind(45 * fullDay)
		passSteadily(t, c, d, 30*fullDay)

		c.Kill(2)
		without("n2@sim")
		passIdle(t, c, 30*fullDay)
		c.Restart(2)
		remind(fullDay)

		// A partition that begins while the clock is paused is detected as soon as any other.
		var work sync.WaitGroup
		work.Go(func() {
			<-time.After(2 * fullDay)
			c.Sim.Isolate("n1@sim")
			<-time.After(5 * time.Second)
			without("n1@sim")
			c.Sim.HealAll()
		})
		passIdle(t, c, 3*fullDay)
		work.Wait()
		d.takeWarnings()
		passSteadily(t, c, d, 30*fullDay)
		d.check(t)
	})
}
