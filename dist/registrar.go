// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/align"
	"github.com/banyan-go/banyan/internal/epmd"
)

// registrar keeps one name registered.
type registrar struct {
	epmd *EPMD
	info epmd.Info
	end  chan struct{} // closed by unregister
	wg   sync.WaitGroup

	// Owned by whoever runs: Register first, then keep.
	server *epmd.Server
	served sync.WaitGroup // of server's listeners
	seat   net.Listener   // says to others that server has taken over; nil: it has not
}

const (
	// lookEvery is how often a node looks whether it is still known: the daemon may hang, or another one have taken
	// over.
	lookEvery = 3 * time.Second
	// takenTime is about how long a name that is taken is asked for: its node may just have ended.
	takenTime = 500 * time.Millisecond
)

// once registers with the daemon; if none answers, it becomes the daemon first.
func (r *registrar) once(ctx context.Context) (*epmd.Registration, error) {
	c, err := r.epmd.client(loopback)
	if err != nil {
		return nil, err
	}
	c.Timeout = answerTime
	reg, err := r.register(ctx, c)
	if isTimeout(err) && ctx.Err() == nil { // it may be slow, for once
		reg, err = r.register(ctx, c)
	}
	if err == nil || errors.Is(err, epmd.ErrNameTaken) || r.epmd.ClientOnly || ctx.Err() != nil {
		return reg, err
	}
	if serr := r.startServer(isTimeout(err)); serr != nil {
		// Perhaps another node was faster: then it is there now.
		reg, again := r.register(ctx, c)
		if again != nil {
			return nil, errors.Join(err, serr)
		}
		return reg, nil
	}
	return r.register(ctx, c)
}

// register takes the name. That of a node that has just ended may be held for a moment yet.
func (r *registrar) register(ctx context.Context, c *epmd.Client) (*epmd.Registration, error) {
	for pause := takenTime / 32; ; pause *= 2 {
		reg, err := c.Register(ctx, r.info)
		if !errors.Is(err, epmd.ErrNameTaken) || pause >= takenTime {
			return reg, err
		}
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return nil, err
		}
	}
}

// loopback is where the nodes of a host register.
const loopback = "127.0.0.1"

// startServer makes this program the daemon. hangs says that there is one, which does not answer.
func (r *registrar) startServer(hangs bool) error {
	r.stopServer()
	port, err := r.epmd.port()
	if err != nil {
		return err
	}
	if hangs {
		r.seat, err = takeSeat(port)
		if err != nil {
			return fmt.Errorf("dist: epmd at port %s does not answer, and this node cannot take its place: %w", port, err)
		}
	}
	r.server = epmd.NewServer()
	for _, host := range r.hosts() {
		l, err := r.listen(net.JoinHostPort(host, port), hangs)
		if err != nil {
			r.stopServer()
			if hangs {
				return fmt.Errorf("dist: epmd at port %s does not answer, and this node cannot take its place: %w", port, err)
			}
			return fmt.Errorf("dist: no epmd is running, and starting the built-in one failed: %w", err)
		}
		s := r.server
		r.served.Go(func() {
			s.Serve(l) // an error ends the server, and with it our registration, which starts another
			s.Close()
		})
	}
	return nil
}

// hosts are the addresses at which to be the daemon.
func (r *registrar) hosts() []string {
	host := r.epmd.Listen
	if ip := net.ParseIP(host); host == "" || host == "localhost" || host == loopback || ip != nil && ip.IsUnspecified() {
		return []string{cmp.Or(host, loopback)}
	}
	return []string{loopback, host}
}

// listen listens as the daemon. On a real network another node must be able to take over if this one hangs.
func (r *registrar) listen(addr string, hangs bool) (net.Listener, error) {
	if !r.real() {
		return r.epmd.network().Listen(addr)
	}
	return listenAsDaemon(addr, hangs)
}

// real reports whether there are other programs on the network.
func (r *registrar) real() bool {
	_, real := r.epmd.network().(TCP)
	return real
}

// stopServer ends the daemon, if we are it.
func (r *registrar) stopServer() {
	if r.server != nil {
		r.server.Close()
		r.served.Wait()
		r.server = nil
	}
	if r.seat != nil {
		r.seat.Close()
		r.seat = nil
	}
}

// keep registers again when the daemon is lost: at once, then every Retry.
func (r *registrar) keep(reg *epmd.Registration) {
	defer r.wg.Done()
	defer r.stopServer()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	r.wg.Add(1)
	go func() { // so that unregister does not wait for a daemon that hangs
		defer r.wg.Done()
		select {
		case <-r.end:
			cancel()
		case <-ctx.Done():
		}
	}()
	retry := r.epmd.Retry
	if retry <= 0 {
		retry = 2 * time.Second
	}
	for {
		if reg != nil {
			var look <-chan time.Time
			if r.real() {
				look = align.After(lookEvery)
			}
			select {
			case <-reg.Lost():
				reg.Close()
			case <-r.end:
				reg.Close()
				return
			case <-look:
				if r.known(ctx) {
					continue
				}
				if ctx.Err() != nil {
					continue // r.end is closed
				}
				reg.Close()
				r.stopServer() // if we were the daemon, another one is by now
			}
		}
		var err error
		reg, err = r.once(ctx)
		if err != nil {
			reg = nil
			t := time.NewTimer(retry)
			select {
			case <-t.C:
			case <-r.end:
				t.Stop()
				return
			}
		}
	}
}

// known reports whether who asks the daemon finds this node. Nobody does if it hangs, or if another one has taken
// over.
func (r *registrar) known(ctx context.Context) bool {
	c, err := r.epmd.client(loopback)
	if err != nil {
		return true
	}
	c.Timeout = answerTime
	info, err := c.Lookup(ctx, r.info.Name)
	if isTimeout(err) {
		info, err = c.Lookup(ctx, r.info.Name)
	}
	switch {
	case err == nil:
		return info.Port == r.info.Port
	case errors.Is(err, epmd.ErrNotFound), isTimeout(err):
		return false
	}
	return true // if it is gone, the registration ends by itself
}
