// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

type tenantKey struct{}

func tenantOf(ctx context.Context) string {
	tenant, _ := ctx.Value(tenantKey{}).(string)
	return tenant
}

// desks has entities that note the tenant of each message.
type desks struct {
	kind *place.Kind[*desk]
	job  *place.Job[string]

	mu   sync.Mutex
	seen []string
}

type desk struct{ Visits int }

func newDesks() (*desks, []any) {
	d := &desks{kind: place.Entities("desk", func(context.Context, *banyan.Self) (*desk, error) { return &desk{}, nil },
		place.Transactional(), place.Shards(8))}
	d.job = place.Jobs("desk_job", func(ctx context.Context, what string) error { d.note(what + "=" + tenantOf(ctx)); return nil })
	return d, []any{d.kind, d.job, service.Provide(func(context.Context, *service.Service) (*desks, error) { return d, nil })}
}

func (d *desks) note(text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seen = append(d.seen, text)
}

func (d *desks) take() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	seen := slices.Sorted(slices.Values(d.seen))
	d.seen = nil
	return strings.Join(slices.Compact(seen), ", ")
}

// visitDesks calls each key from the one before, after a pause.
type visitDesks struct {
	Next  []string
	Pause time.Duration
}

func (m visitDesks) Call(_ *desk, self *banyan.Self) (string, error) {
	<-time.After(m.Pause)
	if len(m.Next) == 0 {
		return tenantOf(self), nil
	}
	return banyan.Call(self, service.Use[*desks](self).kind.Of(m.Next[0]), visitDesks{Next: m.Next[1:]})
}

type fanOut struct{}

func (fanOut) Call(e *desk, self *banyan.Self) (bool, error) {
	d := service.Use[*desks](self)
	e.Visits++
	return true, errors.Join(banyan.Cast(self, d.kind.Of("bob"), deskNote{"cast"}),
		place.Post(self, d.kind.Of("bob"), deskNote{"post"}, place.After(time.Minute)),
		place.Remind(self, "later", time.Now().Add(time.Minute), deskNote{"reminder"}), d.job.Add(self, "job", place.After(time.Minute)))
}

type deskNote struct{ What string }

func (m deskNote) Cast(e *desk, self *banyan.Self) error {
	e.Visits++
	service.Use[*desks](self).note(m.What + "=" + tenantOf(self))
	return nil
}

// deskBreak keeps the entity busy, and may stop it afterwards.
type deskBreak struct {
	For  time.Duration
	Stop bool
}

func (m deskBreak) Cast(*desk, *banyan.Self) error {
	<-time.After(m.For)
	if m.Stop {
		return banyan.ErrShutdown
	}
	return nil
}

func init() {
	banyan.RegisterCast[deskBreak]("%desk_break")
	banyan.Carry[string]("tenant", tenantKey{})
	banyan.RegisterCall[visitDesks]("%visit_desks")
	banyan.RegisterCall[fanOut]("%fan_out")
	place.RegisterReminder[deskNote]("%desk_note")
}

func spreadDesks(c *servicetest.Cluster, d *desks) {
	for i, key := range []string{"ann", "bob", "cat"} {
		c.Move(d.kind, key, i)
	}
}

func TestValuesTravel(t *testing.T) {
	needs.Time(t)
	d, parts := newDesks()
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		spreadDesks(c, d)
		const tenant = "acme & co\x00"
		for _, want := range []string{tenant, ""} { // nothing is left over for the next message
			for _, ctx := range []context.Context{c.On(2), c.Dial(fmt.Sprintf("client%d@sim", len(want)))} {
				got, err := banyan.Call(context.WithValue(ctx, tenantKey{}, want), d.kind.Of("ann"), visitDesks{Next: []string{"bob", "cat"}})
				if got != want || err != nil {
					t.Errorf("after three calls: %q, want %q: %v", got, want, err)
				}
			}
		}
		_, err := banyan.Call(context.WithValue(c.On(0), tenantKey{}, strings.Repeat("x", 5000)), d.kind.Of("ann"), visitDesks{})
		if !errors.Is(err, banyan.ErrNotDelivered) || !strings.Contains(err.Error(), "tenant has 5000 bytes") {
			t.Errorf("too large: %v", err)
		}

		if _, err := banyan.Call(context.WithValue(c.On(2), tenantKey{}, "acme"), d.kind.Of("ann"), fanOut{}); err != nil {
			t.Fatal(err)
		}
		c.Pass(time.Second)
		c.Kill(0)
		c.Pass(2 * time.Minute)
		if got, want := d.take(), "cast=acme, job=acme, post=acme, reminder=acme"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}, parts...)
}

func TestValuesOutliveTheProcess(t *testing.T) {
	needs.Time(t)
	d, parts := newDesks()
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		ctx := context.WithValue(c.On(1), tenantKey{}, "acme")
		for _, how := range []string{"queued", "late", "moved"} {
			c.Move(d.kind, "ann", 0)
			process, err := d.kind.Of("ann").Resolve(ctx)
			if err != nil {
				t.Fatal(err)
			}
			err = banyan.Cast(ctx, process, deskBreak{For: 500 * time.Millisecond, Stop: how != "moved"})
			if how == "late" {
				c.Pass(600 * time.Millisecond)
			}
			if err := errors.Join(err, banyan.Cast(ctx, process, deskNote{how})); err != nil {
				t.Fatal(err)
			}
			if how == "moved" {
				c.Move(d.kind, "ann", 2)
			}
			c.Pass(5 * time.Second)
			if got, want := d.take(), how+"=acme"; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}, parts...)
}

func TestInterceptor(t *testing.T) {
	needs.Time(t)
	d, parts := newDesks()
	steps, errDenied := &desks{}, errors.New("denied")
	audit := func(ctx context.Context, s banyan.Step, next func(context.Context) error) error {
		steps.note(fmt.Sprintf("%s %s %v", s.Kind, s.To, s.Handling))
		return next(ctx)
	}
	authorize := func(ctx context.Context, s banyan.Step, next func(context.Context) error) error {
		if s.Handling && tenantOf(ctx) == "" {
			return errDenied
		}
		return next(context.WithValue(ctx, tenantKey{}, strings.ToUpper(tenantOf(ctx))))
	}
	parts = append(parts, service.With(banyan.WithInterceptor(audit), banyan.WithInterceptor(authorize)))
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		spreadDesks(c, d)
		if _, err := banyan.Call(c.On(1), d.kind.Of("ann"), fanOut{}); !strings.Contains(fmt.Sprint(err), "denied") {
			t.Errorf("without a tenant: %v", err)
		}
		if err := banyan.Cast(c.On(0), d.kind.Of("bob"), deskNote{"refused"}); err != nil {
			t.Error(err)
		}
		if _, err := banyan.Call(context.WithValue(c.On(1), tenantKey{}, "acme"), d.kind.Of("ann"), fanOut{}); err != nil {
			t.Error(err)
		}
		c.Pass(2 * time.Minute)
		if got, want := d.take(), "cast=ACME, job=ACME, post=ACME, reminder=ACME"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		const want = "call desk/ann false, call desk/ann true, cast desk/bob false, cast desk/bob true, job desk_job false, " +
			"job desk_job true, post desk/bob false, post desk/bob true, reminder desk/ann false, reminder desk/ann true"
		if got := steps.take(); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}, parts...)
}

func TestCallCycles(t *testing.T) {
	needs.Time(t)
	for _, nodes := range []int{1, 3} {
		d, parts := newDesks()
		servicetest.RunService(t, nodes, func(c *servicetest.Cluster) {
			if nodes > 1 {
				spreadDesks(c, d)
			}
			visit := func(pause time.Duration, keys ...string) error {
				_, err := banyan.Call(c.On(0), d.kind.Of(keys[0]), visitDesks{keys[1:], pause}, banyan.Timeout(4*time.Second))
				return err
			}
			err := visit(0, "ann", "bob", "cat", "ann")
			if !errors.Is(err, banyan.ErrCallCycle) || !strings.Contains(err.Error(), "desk/ann -> desk/bob -> desk/cat -> desk/ann") {
				t.Errorf("%d nodes: a chain: %v", nodes, err)
			}

			other := make(chan error)
			go func() { other <- visit(time.Second, "bob", "ann") }()
			first, second := visit(time.Second, "ann", "bob"), <-other
			if (first == nil) == (second == nil) || !errors.Is(errors.Join(first, second), banyan.ErrCallCycle) {
				t.Errorf("%d nodes: one of two crossing calls must fail: %v; %v", nodes, first, second)
			}

			go func() { other <- visit(2100*time.Millisecond, "bob", "ann") }()
			if err := errors.Join(visit(time.Millisecond, "ann", "bob"), <-other); !errors.Is(err, banyan.ErrCallCycle) {
				t.Errorf("%d nodes: a cycle that closes late: %v", nodes, err)
			}

			go func() { other <- visit(3*time.Second, "cat") }()
			if err := errors.Join(visit(time.Second, "ann", "bob", "cat"), <-other); err != nil {
				t.Errorf("%d nodes: a slow chain is no cycle: %v", nodes, err)
			}
		}, parts...)
	}
}

func TestTraceEndsWithoutItsViewer(t *testing.T) {
	d, parts := newDesks()
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		poll := func() carry.Events {
			events, err := friend.Of[banyan.Node]().PollTrace(c.On(0), string(c.Service(0).Node.Name()), carry.Trace{ID: "t", Process: "desk/ann", Rate: 2, For: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			return events
		}
		visit := func() {
			for _, key := range []string{"ann", "bob", "ann", "ann"} {
				if _, err := banyan.Call(c.On(0), d.kind.Of(key), visitDesks{Pause: time.Millisecond}); err != nil {
					t.Fatal(err)
				}
			}
		}
		poll()
		visit()
		if got := poll(); len(got.List) != 2 || got.Skipped != 1 || got.List[0].Took != time.Millisecond {
			t.Errorf("%+v", got)
		}
		c.Pass(carry.TraceLease + time.Second)
		visit()
		if got := poll(); len(got.List) != 0 {
			t.Errorf("without a viewer: %+v", got)
		}
	}, parts...)
}

type logSale struct{}

func (logSale) Call(_ *desk, self *banyan.Self) (bool, error) {
	self.Logger().Info("sold")
	return true, nil
}

func TestLoggerHasValues(t *testing.T) {
	var log bytes.Buffer
	node, err := banyan.Start("a@test", banyan.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	if err != nil {
		t.Fatal(err)
	}
	ref, err := banyan.SpawnState(node, &desk{}, banyan.Name("till"))
	if err == nil {
		_, err = banyan.Call(context.WithValue(t.Context(), tenantKey{}, "acme"), ref, logSale{})
	}
	if err := errors.Join(err, node.Stop(t.Context())); err != nil || !strings.Contains(log.String(), "msg=sold tenant=acme process=till") {
		t.Errorf("%v: %s", err, &log)
	}
}

type countVisit struct{}

func (countVisit) Cast(d *desk, _ *banyan.Self) error {
	d.Visits++
	return nil
}

type visitsSoFar struct{}

func (visitsSoFar) Call(d *desk, _ *banyan.Self) (int, error) { return d.Visits, nil }

func TestCastToEntityDoesNotWait(t *testing.T) {
	needs.Time(t)
	banyan.RegisterCast[countVisit]("")
	banyan.RegisterCall[visitsSoFar]("")
	d, parts := newDesks()
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		spreadDesks(c, d)
		c.Pass(time.Minute)
		cast := func(n int) time.Duration { // in virtual time, which passes only while the sender waits
			start := time.Now()
			for range n {
				for _, key := range []string{"ann", "bob", "cat"} {
					if err := banyan.Cast(c.On(0), d.kind.Of(key), countVisit{}); err != nil {
						t.Fatal(err)
					}
				}
			}
			return time.Since(start)
		}
		if first, rest := cast(1), cast(50); first == 0 || rest != 0 {
			t.Errorf("the first casts waited for %v, and the others for %v", first, rest)
		}
		cast(950)
		for _, key := range []string{"ann", "bob", "cat"} {
			if n, err := banyan.Call(c.On(0), d.kind.Of(key), visitsSoFar{}); n != 1001 || err != nil {
				t.Errorf("%s got %d casts: %v", key, n, err)
			}
		}
	}, parts...)
}

type (
	ignoreRefusal struct{}
	panicHalfway  struct{}
	callPatiently struct{}
	inspectSlow   struct{ Of banyan.PID }
)

func (ignoreRefusal) Call(e *desk, self *banyan.Self) (bool, error) {
	e.Visits++
	_ = place.Post(self, service.Use[*desks](self).kind.Of("bob"), deskNote{"refused"})
	return true, nil
}

func (panicHalfway) Cast(e *desk, _ *banyan.Self) error {
	e.Visits++
	panic("halfway")
}

func (callPatiently) Call(_ *desk, self *banyan.Self) (string, error) {
	d := service.Use[*desks](self)
	tenant, err := banyan.Call(self, d.kind.Of("bob"), visitDesks{Pause: 3 * time.Second}, banyan.Timeout(time.Minute))
	d.note(fmt.Sprint(tenant, " ", err))
	return "", err
}

func (m inspectSlow) Call(_ *desk, self *banyan.Self) (bool, error) {
	_, err := banyan.Call(self, service.Use[*desks](self).kind.Of("cat"), visitDesks{})
	if err == nil {
		_, err = banyan.Inspect(self, m.Of)
	}
	return true, err
}

// An interceptor that refuses, recovers or adds a value must not change what a turn promises.
func TestInterceptorKeepsTurnsWhole(t *testing.T) {
	banyan.RegisterCall[ignoreRefusal]("")
	banyan.RegisterCast[panicHalfway]("")
	banyan.RegisterCall[callPatiently]("")
	banyan.RegisterCall[inspectSlow]("")
	banyan.RegisterCall[visitsSoFar]("")
	intercept := func(ctx context.Context, s banyan.Step, next func(context.Context) error) (err error) {
		defer func() {
			if v := recover(); v != nil {
				err = fmt.Errorf("recovered %v", v)
			}
		}()
		if s.Kind == "post" {
			return errors.New("denied")
		}
		return next(context.WithValue(ctx, tenantKey{}, "added"))
	}
	d, parts := newDesks()
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		ctx, ann := c.On(0), d.kind.Of("ann")
		if _, err := banyan.Call(ctx, ann, ignoreRefusal{}); err == nil {
			t.Error("a turn committed without its post")
		}
		if err := banyan.Cast(ctx, ann, panicHalfway{}); err != nil {
			t.Fatal(err)
		}
		c.Pass(time.Second)
		if n, err := banyan.Call(ctx, ann, visitsSoFar{}); n != 0 || err != nil {
			t.Errorf("%d half turns were kept: %v", n, err)
		}

		_, _ = banyan.Call(ctx, ann, callPatiently{}, banyan.Timeout(time.Second))
		bob, err := d.kind.Of("bob").Resolve(ctx)
		if err == nil { // bob is busy, so the sweeper probes this system message
			_, err = banyan.Call(ctx, d.kind.Of("dan"), inspectSlow{bob.PID()})
		}
		c.Pass(time.Second)
		if err != nil || d.take() != "added <nil>" {
			t.Errorf("a nested call did not keep its own timeout: %v", err)
		}
	}, append(parts, service.With(banyan.WithInterceptor(intercept)))...)
}

// A sender remembers the process of an entity for its casts. That must not outlive what its node knows.
func TestRememberedProcessIsReplaced(t *testing.T) {
	needs.Time(t)
	d, parts := newDesks()
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		spreadDesks(c, d)
		ctx, ann := c.On(1), d.kind.Of("ann")
		if err := banyan.Cast(ctx, ann, deskNote{"first"}); err != nil {
			t.Fatal(err)
		}
		before, err := ann.Resolve(ctx)
		if err != nil {
			t.Fatal(err)
		}
		c.Pass(100 * time.Millisecond)
		if err := banyan.SendExit(c.On(0), before.PID(), banyan.ErrKill); err != nil {
			t.Fatal(err)
		}
		c.Pass(100 * time.Millisecond)
		if after, err := d.kind.Of("ann").Resolve(ctx); err != nil || after.PID() == before.PID() {
			t.Fatalf("Resolve after a kill of %v: %v, %v", before.PID(), after.PID(), err)
		}
		if err := banyan.Cast(ctx, ann, deskNote{"second"}); err != nil {
			t.Fatal(err)
		}
		c.Pass(time.Second)
		if got, want := d.take(), "first=, second="; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}, parts...)
}
