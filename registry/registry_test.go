// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/pressure"
	"github.com/banyan-go/banyan/internal/test/warnings"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// session is the process of a connection. Its client reads nothing unless a test does.
type session struct {
	name string
	conn net.Conn
}

func (s *session) Terminate(_ *banyan.Self, reason error) {
	if errors.Is(reason, registry.ErrReplaced) {
		fmt.Fprint(s.conn, "replaced")
	}
}

type (
	identify struct{}
	crash    struct{}
)

func (identify) Call(s *session, _ *banyan.Self) (string, error) { return s.name, nil }
func (crash) Cast(*session, *banyan.Self) error                  { panic("a bug") }

func init() {
	banyan.RegisterCall[identify]("%identify")
	banyan.RegisterCast[crash]("%crash")
}

var sessions = registry.New[*session]("session", place.Shards(2))

const key = "device"

type client struct {
	net.Conn
	served chan error
}

func open(ctx context.Context, key, name string) client {
	near, far := net.Pipe()
	c := client{far, make(chan error, 1)}
	go func() {
		c.served <- sessions.Serve(ctx, key, near, &session{name, near}, func(context.Context, banyan.Ref[*session]) error {
			_, err := io.Copy(io.Discard, near)
			return err
		})
	}()
	return c
}

func (c client) expectEnd(t *testing.T, within time.Duration, want error) {
	t.Helper()
	select {
	case err := <-c.served:
		if !errors.Is(err, want) {
			t.Errorf("Serve returned %v, want %v", err, want)
		}
	case <-time.After(within):
		t.Errorf("Serve has not returned %v", want)
	}
}

// expectHolder takes "" for none.
func expectHolder(t *testing.T, ctx context.Context, want string) {
	t.Helper()
	got, err := banyan.Call(ctx, sessions.Of(key), identify{}, banyan.Timeout(time.Second))
	offline := errors.Is(err, registry.ErrOffline) && errors.Is(err, banyan.ErrNotDelivered)
	if got != want || want == "" && !offline {
		t.Fatalf("got %q and %v, want %q", got, err, want)
	}
}

func TestNewestConnectionWins(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		expectHolder(t, c.On(2), "")
		first := open(c.On(0), key, "first")
		c.Pass(time.Second)
		expectHolder(t, c.On(2), "first")

		second := open(c.On(1), key, "second")
		if said, _ := io.ReadAll(first); string(said) != "replaced" {
			t.Errorf("the older connection got %q", said)
		}
		first.expectEnd(t, time.Second, registry.ErrReplaced)
		c.Pass(time.Second)
		expectHolder(t, c.On(0), "second")

		third := open(c.On(1), key, "third") // the second blocks in its Terminate
		second.expectEnd(t, 2*time.Second, registry.ErrReplaced)
		c.Pass(time.Second)
		expectHolder(t, c.Dial("client@sim"), "third")

		third.Close()
		third.expectEnd(t, time.Second, nil)
		expectHolder(t, c.On(2), "")
	}, sessions)
}

func TestConnectionThatWaitedIsNotNewer(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		waiting := pressure.WithArrival(c.On(0), time.Now())
		c.Pass(time.Second)
		open(c.On(1), key, "newer")
		c.Pass(time.Second)
		open(waiting, key, "older").expectEnd(t, 5*time.Second, registry.ErrReplaced)
		expectHolder(t, c.On(2), "newer")
	}, sessions)
}

func TestSlowNetworkDoesNotMakeConnectionNewer(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		waiting := pressure.WithArrival(c.On(0), time.Now())
		c.Pass(50 * time.Millisecond)
		open(c.On(1), key, "newer")
		c.Pass(time.Second)
		c.Sim.Delay("n0@sim", "n1@sim", 100*time.Millisecond, 100*time.Millisecond)
		open(waiting, key, "older").expectEnd(t, 5*time.Second, registry.ErrReplaced)
		expectHolder(t, c.On(1), "newer")
	}, sessions)
}

// More connections than a node has slots wait for the end of a partition. They then close at once, so that some
// leave their entries behind, and return.
func TestCrowdOutlastsOutage(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		clients := make([]client, 300)
		expectAll := func(want string, wantErr error) {
			t.Helper()
			for i := range clients {
				got, err := banyan.Call(c.On(2), sessions.Of(fmt.Sprint(i)), identify{})
				if got != want || !errors.Is(err, wantErr) {
					t.Fatalf("key %d: got %q and %v, want %q and %v", i, got, err, want, wantErr)
				}
			}
		}
		c.Sim.Isolate("n0@sim")
		for i := range clients {
			clients[i] = open(c.On(0), fmt.Sprint(i), "first")
		}
		c.Pass(12 * time.Second)
		c.Sim.HealAll()
		c.Pass(20 * time.Second)
		expectAll("first", nil)

		for _, each := range clients {
			each.Close()
		}
		c.Pass(5 * time.Second)
		expectAll("", registry.ErrOffline)

		for i := range clients {
			open(c.On(1), fmt.Sprint(i), "second")
		}
		c.Pass(5 * time.Second)
		expectAll("second", nil)
	}, sessions)
}

func TestRaceOfConnections(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		var clients []client
		for i := range 20 {
			clients = append(clients, open(c.On(i%3), key, fmt.Sprint(i)))
			c.Pass(20 * time.Millisecond)
		}
		for _, older := range clients[:19] {
			older.expectEnd(t, 30*time.Second, registry.ErrReplaced)
		}
		c.Pass(time.Second)
		expectHolder(t, c.On(0), "19")
	}, sessions)
}

func TestConnectionBehindPartitionIsReplaced(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		older := open(c.On(0), key, "older")
		c.Pass(time.Second)
		c.Sim.Isolate("n0@sim")
		c.Pass(2 * time.Minute)
		expectHolder(t, c.On(2), "")
		open(c.On(1), key, "newer")
		c.Pass(time.Second)
		expectHolder(t, c.On(2), "newer")
		if got, err := banyan.Call(c.On(0), sessions.Of(key), identify{}); err == nil {
			t.Errorf("the isolated node has reached %q", got)
		}
		c.Sim.HealAll()
		older.expectEnd(t, 2*time.Minute, registry.ErrReplaced)
		c.Pass(30 * time.Second)
		expectHolder(t, c.On(0), "newer")
	}, sessions)
}

func TestFailuresCloseConnection(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		open(c.On(0), "", "nameless").expectEnd(t, time.Second, place.ErrInvalidEntityKey)
		open(context.Background(), key, "nowhere").expectEnd(t, time.Second, banyan.ErrNoNode)
		buggy := open(c.On(0), key, "buggy")
		c.Pass(time.Second)
		if err := banyan.Cast(c.On(0), sessions.Of(key), crash{}); err != nil {
			t.Fatal(err)
		}
		if err := <-buggy.served; !errors.As(err, new(*banyan.PanicError)) {
			t.Errorf("Serve returned %v", err)
		}
		expectHolder(t, c.On(0), "")
	}, sessions)
}

func TestJobWaitsQuietlyForConnection(t *testing.T) {
	var log warnings.Log
	reached := make(chan string, 1)
	job := place.Jobs("command", func(ctx context.Context, key string) error {
		name, err := banyan.Call(ctx, sessions.Of(key), identify{})
		if err == nil {
			reached <- name
		}
		return err
	}, place.MaxAttempts(2))
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		before := log.String()
		if err := job.Enqueue(c.On(0), key); err != nil {
			t.Fatal(err)
		}
		c.Pass(time.Hour)
		open(c.On(0), key, "back")
		c.Pass(time.Minute + time.Second)
		if len(reached) != 1 || log.String() != before {
			t.Errorf("the job has succeeded %d times, and the log has:\n%s", len(reached), &log)
		}
	}, sessions, job, service.With(log.Option()))
}

func TestDelayedConnectionLosesToUnreachableNewerOne(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Sim.Isolate("n0@sim")
		var older []client
		for i := range 6 {
			older = append(older, open(c.On(0), fmt.Sprint(i), "older"))
		}
		c.Pass(2 * time.Second)
		for i := range older {
			open(c.On(1), fmt.Sprint(i), "newer")
		}
		c.Pass(5 * time.Second)
		c.Sim.Heal("n0@sim", "n2@sim")
		c.Pass(10 * time.Second)
		c.Sim.HealAll()
		c.Pass(time.Minute)
		for i := range older {
			if got, err := banyan.Call(c.On(2), sessions.Of(fmt.Sprint(i)), identify{}); got != "newer" {
				t.Errorf("key %d: got %q: %v", i, got, err)
			}
		}
	}, sessions)
}
