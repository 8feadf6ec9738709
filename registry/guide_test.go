// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/registry"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

// This file has the program to which "Record who is online" in docs/live.md refers.

// Device is online while Connection is not zero.
type Device struct{ Connection banyan.PID }

type (
	Connected    struct{ Connection banyan.PID }
	Disconnected struct{ Connection banyan.PID }
)

func (m Connected) Call(d *Device, self *banyan.Self) (bool, error) {
	holder, err := links.Of(place.Key(self)).Resolve(self)
	if err != nil {
		return false, err
	}
	if holder.PID() != m.Connection {
		return false, registry.ErrReplaced
	}
	d.Connection = m.Connection
	return true, nil
}

func (m Disconnected) Call(d *Device, _ *banyan.Self) (bool, error) {
	if d.Connection == m.Connection { // else another connection has the key
		d.Connection = banyan.PID{}
	}
	return true, nil
}

type Link struct{ id string }

func (l *Link) Terminate(self *banyan.Self, _ error) {
	if _, err := banyan.Call(self, devices.Of(l.id), Disconnected{self.PID()}); err != nil {
		self.Logger().Warn("cannot record that a device is offline", "device", l.id, "error", err)
	}
}

func serveDevice(ctx context.Context, conn net.Conn, id string) error {
	return links.Serve(ctx, id, conn, &Link{id}, func(ctx context.Context, link banyan.Ref[*Link]) error {
		if _, err := banyan.Call(ctx, devices.Of(id), Connected{link.PID()}); err != nil {
			return err
		}
		return readFrames(conn)
	})
}

func readFrames(conn net.Conn) error {
	_, err := io.Copy(io.Discard, conn)
	return err
}

var (
	links   = registry.New[*Link]("link", place.Shards(2))
	devices = place.Entities("device", func(context.Context, *banyan.Self) (*Device, error) { return &Device{}, nil },
		place.Transactional(), place.Shards(2))
)

func init() {
	banyan.RegisterCall[Connected]("%connected")
	banyan.RegisterCall[Disconnected]("%disconnected")
}

func runDevices(t *testing.T, f func(*servicetest.Cluster)) {
	servicetest.RunService(t, 3, f, links, devices, service.TCP(func(ctx context.Context, conn net.Conn) {
		var id string
		if _, err := fmt.Fscanln(conn, &id); err == nil {
			_ = serveDevice(ctx, conn, id) // the tests check the devices
		}
	}))
}

const fleet = 30

func dialFleet(t *testing.T, c *servicetest.Cluster, node int) (conns []net.Conn) {
	t.Helper()
	for i := range fleet {
		conn, err := c.DialTCP(node)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(conn, i)
		conns = append(conns, conn)
	}
	return conns
}

func TestPresence(t *testing.T) {
	runDevices(t, func(c *servicetest.Cluster) {
		expect := func(after string, wait time.Duration, want int) {
			t.Helper()
			c.Pass(wait)
			online := 0
			for i := range fleet {
				if d, found, _ := devices.Peek(c.On(2), fmt.Sprint(i)); found && !d.Connection.IsZero() {
					online++
				}
			}
			if online != want {
				t.Errorf("after %s, %d devices are online, want %d", after, online, want)
			}
		}
		dialFleet(t, c, 0)
		expect("they connected", 3*time.Second, fleet)
		conns := dialFleet(t, c, 1)
		expect("a replacement", 3*time.Second, fleet)

		for _, conn := range conns {
			conn.Close()
		}
		dialFleet(t, c, 0)
		expect("a quick reconnect", 3*time.Second, fleet)

		c.Sim.Isolate("n0@sim")
		c.Pass(10 * time.Second)
		dialFleet(t, c, 1)
		c.Pass(5 * time.Second)
		c.Sim.HealAll()
		expect("a partition", 2*time.Minute, fleet)

		c.Stop(1)
		expect("a drain", time.Second, 0)
	})
}

// The Connected of a connection arrives after that of a newer one, or after its own Disconnected.
func TestPresenceIgnoresLateConnected(t *testing.T) {
	runDevices(t, func(c *servicetest.Cluster) {
		const id = "0"
		recorded := func(wait time.Duration) banyan.PID {
			c.Pass(wait)
			d, _, err := devices.Peek(c.On(2), id)
			if err != nil {
				t.Fatal(err)
			}
			return d.Connection
		}
		dialFleet(t, c, 0)
		older := recorded(3 * time.Second)
		conns := dialFleet(t, c, 1)
		newer := recorded(3 * time.Second)
		_, err := banyan.Call(c.On(0), devices.Of(id), Connected{older})
		if got := recorded(0); err == nil || got != newer || newer == older {
			t.Errorf("%v is online in place of %v: %v", got, newer, err)
		}
		conns[0].Close()
		c.Pass(time.Second)
		_, err = banyan.Call(c.On(1), devices.Of(id), Connected{newer})
		if got := recorded(0); err == nil || !got.IsZero() {
			t.Errorf("%v is online after its close: %v", got, err)
		}
	})
}

// Without a quorum, the handlers are still freeing their keys when the nodes have stopped.
func TestTestMayEndWithOpenConnections(t *testing.T) {
	runDevices(t, func(c *servicetest.Cluster) {
		c.Stop(1)
		dialFleet(t, c, 2)
		c.Pass(3 * time.Second)
	})
	runDevices(t, func(c *servicetest.Cluster) {
		c.Stop(1)
		for i := range fleet {
			conn, _ := net.Pipe()
			go func(ctx context.Context) { _ = serveDevice(ctx, conn, fmt.Sprint(i)) }(c.On(2)) // outside of a handler
		}
		c.Pass(3 * time.Second)
	})
}
