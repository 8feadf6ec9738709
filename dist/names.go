// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/epmd"
	"github.com/banyan-go/banyan/internal/setting"
)

// EPMD finds nodes through Erlang's port mapper daemon: the one that runs, or this program itself if none does. Where that is a Banyan
// node that hangs, another of the same user takes over after some seconds (on Linux). The zero value is ready.
type EPMD struct {
	// Port is the daemon's port on every host. Default: ERL_EPMD_PORT, else 4369.
	Port int
	// Listen is the address at which to be the daemon, besides loopback, where the nodes of this host register. Default 127.0.0.1; nodes of
	// other hosts find this one only at an address that they can reach.
	Listen string
	// ClientOnly keeps this program from being the daemon.
	ClientOnly bool
	// Retry is the pause between attempts after the daemon was lost. Default 2 s, as OTP.
	Retry time.Duration
	// Network connects to daemons and listens. Default TCP.
	Network Network
}

func (e *EPMD) network() Network {
	if e.Network != nil {
		return e.Network
	}
	return TCP{}
}

// port is where daemons are.
func (e *EPMD) port() (string, error) {
	if e.Port != 0 {
		return strconv.Itoa(e.Port), nil
	}
	s := setting.Getenv("ERL_EPMD_PORT")
	if s == "" {
		return strconv.Itoa(epmd.DefaultPort), nil
	}
	if n, err := strconv.ParseUint(s, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("dist: ERL_EPMD_PORT=%s: want a port, 1 to 65535", s)
	}
	return s, nil
}

// client asks the daemon of host.
func (e *EPMD) client(host string) (*epmd.Client, error) {
	port, err := e.port()
	if err != nil {
		return nil, err
	}
	return &epmd.Client{Addr: net.JoinHostPort(host, port), Dial: e.network().Dial}, nil
}

// answerTime is how long a daemon may take to answer before it is asked again: it may hang, and another one take over.
const answerTime = 2 * time.Second

// lookupTime is how long it is asked in all, as in OTP.
const lookupTime = 10 * time.Second

// Lookup asks the daemon of host.
func (e *EPMD) Lookup(ctx context.Context, host, name string) (string, error) {
	c, err := e.client(host)
	if err != nil {
		return "", err
	}
	c.Timeout = answerTime
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	// Connecting to a name begins with DNS, which may take longer than answerTime each time.
	ask := func() (epmd.Info, error) {
		if net.ParseIP(host) == nil {
			conn, err := e.network().Dial(ctx, c.Addr)
			c.Dial = func(context.Context, string) (net.Conn, error) { return conn, err }
		}
		return c.Lookup(ctx, name)
	}
	info, err := ask()
	for isTimeout(err) && ctx.Err() == nil {
		info, err = ask()
	}
	if err != nil {
		return "", err
	}
	if info.Lowest > 6 || info.Highest < 6 {
		return "", fmt.Errorf("dist: %s@%s speaks versions %d to %d of the distribution, not 6", name, host, info.Lowest, info.Highest)
	}
	return net.JoinHostPort(host, strconv.Itoa(int(info.Port))), nil
}

// isTimeout reports whether somebody did not answer in time.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}

// Register registers with the daemon of this host, is the daemon when there is none, and does so again, until
// unregister, whenever the daemon is lost. unregister waits for what Register started.
func (e *EPMD) Register(ctx context.Context, name string, port uint16, hidden bool) (uint32, func(), error) {
	r := &registrar{epmd: e, info: epmd.Info{Name: name, Port: port}, end: make(chan struct{})}
	if hidden {
		r.info.Type = epmd.Hidden
	}
	reg, err := r.once(ctx)
	if err != nil {
		r.stopServer()
		return 0, nil, err
	}
	r.wg.Add(1)
	go r.keep(reg)
	var stop sync.Once
	return reg.Creation, func() {
		stop.Do(func() { close(r.end) })
		r.wg.Wait()
	}, nil
}
