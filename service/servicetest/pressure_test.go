// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/sysmon"
)

// stallIn names the user's code that stalls, or is "".
var stallIn atomic.Value

func stallIf(where string) {
	if stallIn.Load() == where {
		<-time.After(8 * time.Second)
	}
}

type (
	meter struct{ Ticks int }

	tickMeter struct{}
	// useMeter runs all the code that can stall.
	useMeter struct {
		Price price
		Fails bool
	}
	price      struct{ cents int }
	meterError struct{}
)

func (price) MarshalText() ([]byte, error) {
	stallIf("MarshalText")
	return []byte("0"), nil
}

func (*price) UnmarshalText([]byte) error {
	stallIf("UnmarshalText")
	return nil
}

func (meterError) Error() string {
	stallIf("Error")
	return "the meter is broken"
}

func (tickMeter) Call(m *meter, _ *banyan.Self) (int, error) {
	m.Ticks++
	return m.Ticks, nil
}

func (u useMeter) Call(m *meter, _ *banyan.Self) (struct{ Due price }, error) {
	m.Ticks += 1000
	reply := struct{ Due price }{price{cents: m.Ticks}}
	if u.Fails {
		return reply, meterError{}
	}
	return reply, nil
}

func init() {
	banyan.RegisterCall[tickMeter]("%tick_meter")
	banyan.RegisterCall[useMeter]("%use_meter")
}

func newMeter(context.Context, *banyan.Self) (*meter, error) { return &meter{}, nil }

var meters = place.Entities("meter", newMeter, place.Saved(), place.Shards(6),
	place.Index("used", func(m *meter) (string, bool) {
		if m.Ticks >= 1000 {
			stallIf("index")
		}
		return "yes", m.Ticks > 0
	}))

type stallingLog struct{ slog.Handler }

func (stallingLog) Enabled(context.Context, slog.Level) bool { return true }

func (stallingLog) Handle(context.Context, slog.Record) error {
	stallIf("log")
	return nil
}

func stallingInterceptor(ctx context.Context, s banyan.Step, next func(context.Context) error) error {
	if _, is := s.Message.(useMeter); is && s.Handling {
		stallIf("interceptor")
	}
	return next(ctx)
}

// keysOn returns keys whose shards a node holds.
func keysOn(c *servicetest.Cluster, node, count int) (keys []string) {
	for i := 0; len(keys) < count; i++ {
		if key := fmt.Sprint(i); c.Where(meters, key) == node {
			keys = append(keys, key)
		}
	}
	return keys
}

// tickAll calls the keys at the same time, and returns the errors.
func tickAll(ctx context.Context, keys []string, timeout time.Duration) []error {
	errs := make([]error, len(keys))
	var calls sync.WaitGroup
	for i, key := range keys {
		calls.Go(func() { _, errs[i] = banyan.Call(ctx, meters.Of(key), tickMeter{}, banyan.Timeout(timeout)) })
	}
	calls.Wait()
	return errs
}

// TestSlowUserCodeDelaysNobodyElse calls one entity from another node while a method stalls for longer than a lease.
func TestSlowUserCodeDelaysNobodyElse(t *testing.T) {
	for _, where := range []string{"MarshalText", "UnmarshalText", "Error", "index", "interceptor"} {
		t.Run(where, func(t *testing.T) {
			defer stallIn.Store("")
			servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
				c.Pass(10 * time.Second)
				keys := keysOn(c, 1, 30)
				slowKeys, others := keys[:20], keys[20:]
				stallIn.Store(where)
				var calls sync.WaitGroup
				for _, key := range slowKeys {
					calls.Go(func() {
						_, _ = banyan.Call(c.On(0), meters.Of(key), useMeter{Fails: where == "Error"}, banyan.Timeout(time.Minute))
					})
				}
				for range 40 {
					c.Pass(500 * time.Millisecond)
					if err := errors.Join(tickAll(c.On(0), others, 100*time.Millisecond)...); err != nil {
						t.Errorf("%.300v", err)
						break
					}
				}
				stallIn.Store("")
				calls.Wait()
				c.Pass(10 * time.Second)
			}, meters, service.With(banyan.WithInterceptor(stallingInterceptor)))
		})
	}
}

type (
	// forward has a meter cast a price, which is slow to decode if it is odd, to the ledger of a key.
	forward  struct{ To string }
	record   struct{ Price oddPrice }
	recorded struct{}
	oddPrice struct{ cents int }
	priceLog struct{ Cents []int }
)

func (p oddPrice) MarshalText() ([]byte, error) { return []byte(strconv.Itoa(p.cents)), nil }

func (p *oddPrice) UnmarshalText(text []byte) (err error) {
	p.cents, err = strconv.Atoi(string(text))
	if p.cents%2 == 1 {
		<-time.After(200 * time.Millisecond)
	}
	return err
}

var priceLogs = place.Entities("prices", func(context.Context, *banyan.Self) (*priceLog, error) { return &priceLog{}, nil }, place.Unsaved(), place.Shards(6))

func (f forward) Call(m *meter, self *banyan.Self) (bool, error) {
	m.Ticks++
	return true, banyan.Cast(self, priceLogs.Of(f.To), record{oddPrice{m.Ticks}})
}

func (r record) Cast(l *priceLog, _ *banyan.Self) error {
	l.Cents = append(l.Cents, r.Price.cents)
	return nil
}

func (recorded) Call(l *priceLog, _ *banyan.Self) ([]int, error) { return l.Cents, nil }

func init() {
	banyan.RegisterCall[forward]("%forward_price")
	banyan.RegisterCast[record]("%record_price")
	banyan.RegisterCall[recorded]("%recorded_prices")
}

// TestSlowDecodingKeepsTheOrderOfCasts sends casts that each leave after their commit, on a goroutine of their own.
func TestSlowDecodingKeepsTheOrderOfCasts(t *testing.T) {
	senders := place.Entities("sender", newMeter, place.Transactional(), place.Shards(6))
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		c.Pass(10 * time.Second)
		c.Move(senders, "a", 0)
		c.Move(priceLogs, "b", 1)
		for range 20 {
			if _, err := banyan.Call(c.On(0), senders.Of("a"), forward{"b"}); err != nil {
				t.Fatal(err)
			}
			go func() { <-time.After(time.Second) }() // so that the next goroutine has another id
			c.Pass(10 * time.Millisecond)
		}
		c.Pass(10 * time.Second)
		if got, err := banyan.Call(c.On(0), priceLogs.Of("b"), recorded{}); len(got) != 20 || !slices.IsSorted(got) {
			t.Errorf("received %v, %v", got, err)
		}
	}, senders, priceLogs)
}

// TestSlowLogDelaysNoFailover kills a node, which the others log.
func TestSlowLogDelaysNoFailover(t *testing.T) {
	defer stallIn.Store("")
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		c.Pass(10 * time.Second)
		keys := keysOn(c, 1, 10)
		stallIn.Store("log")
		c.Kill(1)
		if err := errors.Join(tickAll(c.On(0), keys, 5*time.Second)...); err != nil {
			t.Errorf("%.300v", err)
		}
		stallIn.Store("")
		c.Pass(10 * time.Second)
	}, meters, service.With(banyan.WithLogger(slog.New(stallingLog{slog.DiscardHandler}))))
}

// TestStartsArePaced sends more new keys to a node than it can start.
func TestStartsArePaced(t *testing.T) {
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		c.Pass(10 * time.Second)
		keys := keysOn(c, 1, 200)
		gauge := pressure.Of(banyan.NodeOf(c.On(1)))
		gauge.Inject(time.Second)
		c.Pass(5 * time.Second)

		served := 0
		for _, err := range tickAll(c.On(0), keys, 5*time.Second) {
			if err == nil {
				served++
			} else if !errors.Is(err, place.ErrOverloaded) || !errors.Is(err, banyan.ErrNotDelivered) {
				t.Fatalf("a refusal must say that the call may be repeated: %v", err)
			}
		}
		if served < pressure.Least || served > len(keys)/2 {
			t.Errorf("%d of %d were served", served, len(keys))
		}
		gauge.Inject(0)
		c.Pass(10 * time.Second)
		if err := errors.Join(tickAll(c.On(0), keys, time.Second)...); err != nil {
			t.Errorf("after the overload: %.300v", err)
		}
	}, meters)
}

// TestMissingShardsRaiseOneAlarm kills the only node that may run a kind.
func TestMissingShardsRaiseOneAlarm(t *testing.T) {
	rare := place.Entities("rare", newMeter, place.Saved(), place.Shards(6), place.Role("rare"))
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		holder := c.AddWithRoles("rare")
		monitor := sysmon.Start(c.Service(0).Node)
		ctx, cancel := context.WithCancel(c.On(0))
		defer cancel()
		go friend.Of[service.Service]().Watch(ctx, c.Service(0), monitor)
		expect := func(after time.Duration, want int) {
			t.Helper()
			c.Pass(after)
			alarms := slices.DeleteFunc(monitor.Alarms(), func(a sysmon.Alarm) bool { return a.Kind != "shards are not running" })
			if len(alarms) != want || want > 0 && !strings.HasPrefix(alarms[0].Text, "6 shards") {
				t.Errorf("want %d alarms, got %+v", want, alarms)
			}
		}
		expect(time.Minute, 0)
		c.Kill(holder)
		expect(10*time.Second, 0)
		expect(20*time.Second, 1)
		c.AddWithRoles("rare")
		expect(20*time.Second, 0)
	}, meters, rare)
}
