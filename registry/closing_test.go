// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pace"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/internal/test/warnings"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/statem"
)

// meter is the process of a connection. It is a state machine, which must stop like any other server.
type meter struct {
	statem.Machine[bool]
	handled atomic.Int64
	reason  error // of Terminate
	stopped pace.Latch
}

func (m *meter) Terminate(_ *banyan.Self, reason error) {
	m.reason = reason
	m.stopped.Open()
	<-time.After(100 * time.Millisecond)
}

// reading takes its time. It then fails, or casts the next reading to its own process.
type reading struct {
	Takes          time.Duration
	Fails, Follows bool
	Panics, Deaf   bool // a deaf one ignores the exit of its process
}

func (r reading) Cast(m *meter, self *banyan.Self) error {
	done := self.Done()
	if r.Deaf {
		done = nil
	}
	select {
	case <-time.After(r.Takes):
	case <-done:
		return self.Err()
	}
	if r.Panics {
		panic("a bug")
	}
	if r.Fails {
		return errors.New("broken pipe")
	}
	m.handled.Add(1)
	if r.Follows {
		return banyan.Cast(self, banyan.Me[*meter](self), reading{})
	}
	return nil
}

type (
	quit struct{}
	ping struct{}
)

func (quit) Cast(_ *meter, self *banyan.Self) error {
	self.Stop(nil)
	return nil
}

func (ping) Call(*meter, *banyan.Self) (bool, error) { return true, nil }

func init() {
	banyan.RegisterCast[reading]("%reading")
	banyan.RegisterCall[ping]("%ping")
	banyan.RegisterCall[nudge]("%nudge")
}

var meters = registry.New[*meter]("meter", place.Shards(2))

// burst is a connection that sends its readings at once.
type burst struct {
	*meter
	process banyan.Ref[*meter]
	close   chan struct{} // ends read
	served  chan error
}

func sendBurst(t *testing.T, ctx context.Context, n int, r reading) *burst {
	b := &burst{meter: &meter{Machine: statem.In(false)}, close: make(chan struct{}), served: make(chan error, 1)}
	sent := make(chan struct{})
	go func() {
		b.served <- meters.Serve(ctx, key, nil, b.meter, func(ctx context.Context, process banyan.Ref[*meter]) error {
			b.process = process
			for range n {
				if err := banyan.Cast(ctx, process, r); err != nil {
					t.Error(err)
				}
			}
			close(sent)
			select {
			case <-b.close:
			case <-ctx.Done():
			}
			return nil
		})
	}()
	<-sent
	return b
}

func TestCloseComesAfterMailbox(t *testing.T) {
	for _, how := range []string{"close", "cancel", "replace", "close and reconnect"} {
		t.Run(how, func(t *testing.T) {
			var log warnings.Log
			servicetest.RunService(t, 2, func(c *servicetest.Cluster) {
				before := log.String()
				ctx, cancel := context.WithCancel(c.On(0))
				defer cancel()
				b := sendBurst(t, ctx, 50, reading{Takes: 90 * time.Millisecond, Follows: true})
				c.Pass(50 * time.Millisecond)
				if strings.HasPrefix(how, "close") {
					close(b.close)
				}
				switch how {
				case "cancel":
					cancel()
				case "replace", "close and reconnect":
					newer := sendBurst(t, c.On(1), 0, reading{})
					if !b.stopped.IsOpen() {
						t.Error("the newer connection is open before the older process has stopped")
					}
					close(newer.close)
					<-newer.served
				}
				<-b.served
				c.Pass(time.Second)
				if n := b.handled.Load(); n != 2*50 || log.String() != before {
					t.Errorf("%d of 50 readings and their 50 casts were handled, and the log has:\n%s", n, &log)
				}
			}, meters, service.With(log.Option()))
		})
	}
}

func TestDroppedMessagesAreLogged(t *testing.T) {
	for name, test := range map[string]struct {
		reading reading
		takes   time.Duration
		want    []string
	}{
		"slow":    {reading{Takes: 2 * time.Second}, 6 * time.Second, []string{"dropped=47", "within 5s"}},
		"failing": {reading{Takes: time.Second, Fails: true}, 2 * time.Second, []string{"dropped=49", "broken pipe"}},
	} {
		t.Run(name, func(t *testing.T) {
			var log warnings.Log
			servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
				b := sendBurst(t, c.On(0), 50, test.reading)
				close(b.close)
				c.Pass(test.takes)
				if len(b.served) == 0 {
					t.Errorf("Serve has not returned after %v", test.takes)
				}
				if err := <-b.served; err != nil || !errors.Is(b.reason, banyan.ErrShutdown) {
					t.Errorf("Serve returned %v, and Terminate got %v", err, b.reason)
				}
				for _, want := range append(test.want, "connection closed with unhandled messages") {
					if got := log.String(); !strings.Contains(got, want) || strings.Contains(got, "crashed") {
						t.Errorf("want %q and no crash in the log:\n%s", want, got)
					}
				}
			}, meters, service.With(log.Option()))
		})
	}
}

func TestDroppedMessagesAreCountedAfterAnyExit(t *testing.T) {
	for name, test := range map[string]struct {
		reading reading
		closes  bool
	}{
		"panic after the close":  {reading{Takes: time.Second, Panics: true}, true},
		"panic before the close": {reading{Takes: time.Second, Panics: true}, false},
		"error before the close": {reading{Takes: time.Second, Fails: true}, false},
		"kill":                   {reading{Takes: 15 * time.Second, Deaf: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			var log warnings.Log
			servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
				b := sendBurst(t, c.On(0), 50, test.reading)
				c.Pass(time.Millisecond)
				if err := banyan.Send(c.On(0), b.process.PID(), "frame"); err != nil {
					t.Fatal(err)
				}
				if test.closes {
					close(b.close)
				}
				c.Pass(20 * time.Second)
				dropped := 0
				for _, line := range strings.Split(log.String(), "dropped=")[1:] {
					var n int
					_, _ = fmt.Sscan(line, &n) // the sum is checked
					dropped += n
				}
				if dropped != 49+1 {
					t.Errorf("want 49 casts and a plain message in the log:\n%s", &log)
				}
			}, meters, service.With(log.Option()))
		})
	}
}

func TestProcessOutlastsRead(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		ctx, cancel := context.WithCancel(c.On(0))
		defer cancel()
		m := &meter{Machine: statem.In(false)}
		_ = meters.Serve(ctx, key, nil, m, func(ctx context.Context, process banyan.Ref[*meter]) error { // it is canceled
			cancel()
			for range 50 {
				<-time.After(time.Millisecond)
				_ = banyan.Cast(ctx, process, reading{}) // they are counted
			}
			return nil
		})
		if n := m.handled.Load(); n != 50 {
			t.Errorf("%d of 50 readings were handled", n)
		}
	}, meters)
}

func TestConnectionThatEndsWithoutKeyIsNotRead(t *testing.T) {
	var log warnings.Log
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		serve := func(ctx context.Context) error {
			return meters.Serve(ctx, key, nil, &meter{Machine: statem.In(false)}, func(context.Context, banyan.Ref[*meter]) error {
				t.Error("it is read")
				return nil
			})
		}
		arrived := pressure.WithArrival(c.On(0), time.Now())
		c.Pass(time.Second)
		sendBurst(t, c.On(0), 0, reading{})
		if err := serve(arrived); !errors.Is(err, registry.ErrReplaced) || !strings.Contains(log.String(), "before it was read") {
			t.Errorf("Serve returned %v, and the log has:\n%s", err, &log)
		}
		drained, cancel := context.WithTimeout(c.On(0), 300*time.Millisecond) // while the holder is in Terminate
		defer cancel()
		if err := serve(drained); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Serve returned %v", err)
		}
	}, meters, service.With(log.Option()))
}

func TestOfflineHoweverTheHolderHasGone(t *testing.T) {
	for name, leave := range map[string]func(*servicetest.Cluster, *burst){
		"closed": func(_ *servicetest.Cluster, b *burst) {
			close(b.close)
			<-b.served
		},
		"still handling its mailbox": func(c *servicetest.Cluster, b *burst) {
			_ = banyan.Cast(c.On(0), b.process, reading{Takes: 4 * time.Second})
			close(b.close)
			c.Pass(time.Millisecond)
		},
		"in Terminate": func(c *servicetest.Cluster, b *burst) {
			_ = banyan.Cast(c.On(0), b.process, quit{})
			_ = b.stopped.Wait(context.Background())
		},
		"process killed": func(c *servicetest.Cluster, b *burst) { _ = banyan.SendExit(c.On(0), b.process.PID(), banyan.ErrKill) },
		"node stopped":   func(c *servicetest.Cluster, _ *burst) { c.Stop(0) },
		"node killed":    func(c *servicetest.Cluster, _ *burst) { c.Kill(0) },
		"node restarted": func(c *servicetest.Cluster, _ *burst) {
			c.Kill(0)
			_ = c.Restart(0)
		},
		"node cut off": func(c *servicetest.Cluster, _ *burst) {
			c.Sim.Isolate("n0@sim")
			c.Pass(10 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			servicetest.Run(t, 3, func(c *servicetest.Cluster) {
				b := sendBurst(t, c.On(0), 0, reading{})
				if err := banyan.Cast(c.On(1), meters.Of(key), reading{}); err != nil {
					t.Fatal(err)
				}
				c.Pass(time.Second)
				leave(c, b)
				cast := banyan.Cast(c.On(1), meters.Of(key), reading{})
				_, call := banyan.Call(c.On(1), meters.Of(key), ping{})
				for _, err := range []error{cast, call} {
					if !errors.Is(err, registry.ErrOffline) || !errors.Is(err, banyan.ErrNotDelivered) {
						t.Errorf("the cast returned %v, and the call %v", cast, call)
					}
				}
			}, meters)
		})
	}
}

// nudge has an entity cast to a connection.
type nudge struct{ Key string }

func (m nudge) Call(r *relay, self *banyan.Self) (bool, error) {
	r.Forwarded++
	for range 3 {
		if err := banyan.Cast(self, meters.Of(m.Key), reading{}); err != nil {
			return false, err
		}
	}
	return true, nil
}

func TestSilentNodeDoesNotStallCasts(t *testing.T) {
	relays := savedRelays(nil, time.Hour)
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Move(relays, key, 1)
		holder := c.Dial("gateway@sim") // no lookup needs it
		b := sendBurst(t, holder, 0, reading{})
		if _, err := banyan.Call(c.On(1), meters.Of(key), ping{}); err != nil {
			t.Fatal(err)
		}
		c.Sim.Delay("n1@sim", "gateway@sim", time.Second, time.Second)
		expect := func(what string, within time.Duration, send func(context.Context) error) {
			t.Helper()
			began := time.Now()
			if err := send(c.On(1)); err != nil || time.Since(began) > within {
				t.Errorf("%s took %v: %v", what, time.Since(began), err)
			}
		}
		expect("a cast", 400*time.Millisecond, func(ctx context.Context) error { return banyan.Cast(ctx, meters.Of(key), reading{}) })
		expect("NoWait", 200*time.Millisecond, func(ctx context.Context) error {
			return banyan.Cast(banyan.NoWait(ctx), meters.Of(key), reading{})
		})
		expect("a turn", 200*time.Millisecond, func(ctx context.Context) error {
			_, err := banyan.Call(ctx, relays.Of(key), nudge{key})
			return err
		})
		c.Pass(3 * time.Second)
		if n := b.handled.Load(); n != 1+1+3 {
			t.Errorf("%d of 5 casts have arrived", n)
		}
		close(b.close)
		<-b.served
	}, meters, relays, servicetest.FewShards())
}

func TestCallIsNotDeliveredBeforePartitionIsDetected(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		for i := range 6 { // some keys can be looked up without node 0
			open(c.On(0), fmt.Sprint(i), "behind")
		}
		c.Pass(time.Second)
		c.Sim.Isolate("n0@sim")
		results := make(chan error)
		for i := range 6 {
			go func() {
				_, err := banyan.Call(c.On(1), sessions.Of(fmt.Sprint(i)), identify{})
				results <- err
			}()
		}
		for range 6 {
			if err := <-results; !errors.Is(err, banyan.ErrNotDelivered) {
				t.Errorf("a call returned %v", err)
			}
		}
	}, sessions)
}

func TestInterruptedReadIsLogged(t *testing.T) {
	for name, busy := range map[string]bool{"passing on frames": true, "waiting for a frame": false} {
		t.Run(name, func(t *testing.T) {
			var log warnings.Log
			servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
				store, err := banyan.SpawnState(c.Service(0).Node, &meter{Machine: statem.In(false)})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(c.On(0), time.Second)
				defer cancel()
				_ = meters.Serve(ctx, key, nil, &meter{Machine: statem.In(false)}, func(ctx context.Context, _ banyan.Ref[*meter]) error {
					for busy {
						if err := banyan.Cast(ctx, store, reading{Takes: 30 * time.Millisecond}); err != nil {
							return err
						}
						if _, err := banyan.Call(ctx, store, ping{}); err != nil {
							return err
						}
					}
					<-ctx.Done()
					return ctx.Err()
				})
				c.Pass(time.Second)
				if strings.Contains(log.String(), "connection closed with unread input") != busy {
					t.Errorf("the log has:\n%s", &log)
				}
			}, meters, service.With(log.Option()))
		})
	}
}
