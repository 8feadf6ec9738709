// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/dist/internal/shm"
	"github.com/banyan-go/banyan/etf"
)

// Two Banyan nodes of one machine pass the bytes of fragments through shared memory, in a ring for each direction.
// The connection still carries a frame for each fragment. So it alone gives order, signs of life and the link's end.
// This file has how a link gets its rings; ring_pieces.go has how it uses them.
const (
	// ringAfter is after how many bytes in fragments a link asks for a ring.
	ringAfter = 4 << 20
	// maxRings is how many rings a node has at most, of both directions.
	maxRings = 32
	// ringVersion names the sizes of package shm and the frame InRing.
	ringVersion = 1
)

var (
	errRingsOff     = errors.New("Config.NoSharedMemory is set")
	errTooManyRings = fmt.Errorf("the node has %d rings already", maxRings)
	errNotDirect    = errors.New("the connection is not plain TCP between two programs of this machine")
)

// rings are those of one link.
type rings struct {
	out atomic.Pointer[shm.Writer] // used by who has link.writing
	in  atomic.Pointer[shm.Reader] // used by the reader

	unshared int  // bytes of fragments since the last attempt to ask; owned by who has link.writing
	asked    bool // likewise; it is never asked again

	mu      sync.Mutex
	request *shm.Request // guarded by mu; nil: no answer is awaited
	ended   bool         // guarded by mu; no ring is added any more
}

// ringCount counts the rings of a node, and the requests for one.
type ringCount struct{ n atomic.Int32 }

func (c *ringCount) take() bool {
	if c.n.Add(1) > maxRings {
		c.give()
		return false
	}
	return true
}

func (c *ringCount) give() { c.n.Add(-1) }

// ringEnds gives the two ends of the connection, or why the link gets no rings.
func (l *link) ringEnds() (local, remote string, err error) {
	if !shm.Supported() {
		return "", "", errors.ErrUnsupported
	}
	if l.t.cfg.NoSharedMemory {
		return "", "", errRingsOff
	}
	tcp, ok := l.conn.(*net.TCPConn)
	if !ok {
		return "", "", errNotDirect
	}
	here, _ := tcp.LocalAddr().(*net.TCPAddr)
	there, _ := tcp.RemoteAddr().(*net.TCPAddr)
	if here == nil || there == nil || !there.IP.IsLoopback() && !there.IP.Equal(here.IP) {
		return "", "", errNotDirect
	}
	return here.String(), there.String(), nil
}

// wantRing counts fragments that go over the connection, and asks for a ring when they are many. It is for who has
// writing, without mu.
func (l *link) wantRing(bytes int) {
	r := &l.rings
	if r.asked {
		return
	}
	if r.unshared += bytes; r.unshared < ringAfter || !l.friend.Load() {
		return
	}
	r.unshared = 0
	local, remote, err := l.ringEnds()
	if err != nil {
		r.asked = true
		return
	}
	if address := l.openRingRequest(); address != "" {
		r.asked = true
		l.tell(ringWanted, ringVersion, []byte(address), []byte(local), []byte(remote))
	}
}

// openRingRequest gives the address to which the peer can send a ring; empty if that is not possible now.
func (l *link) openRingRequest() string {
	r := &l.rings
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended || !l.t.rings.take() {
		return ""
	}
	request, err := shm.NewRequest()
	if err != nil {
		l.t.rings.give()
		return ""
	}
	r.request = request
	return request.Address()
}

// answerRingWanted serves {ring_wanted, Version, Address, From, To}.
func (r *receiver) answerRingWanted(version int64, args etf.Tuple) {
	err := r.l.grantRing(version, args)
	if err == nil {
		r.l.tell(ringSent, ringVersion)
		return
	}
	r.l.tell(ringSent, 0)
	r.logNoRing(err)
}

func (l *link) grantRing(version int64, args etf.Tuple) error {
	local, remote, err := l.ringEnds()
	if err != nil {
		return err
	}
	if version != ringVersion || len(args) != 3 {
		return fmt.Errorf("the peer asks for a ring of version %d", version)
	}
	address, _ := args[0].([]byte)
	if !etf.Equal(args[1:], etf.Tuple{[]byte(remote), []byte(local)}) { // a proxy is to see all that passes
		return errNotDirect
	}
	r := &l.rings
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended || r.in.Load() != nil {
		return errors.New("the link has its ring, or has ended")
	}
	if !l.t.rings.take() {
		return errTooManyRings
	}
	in, err := shm.Grant(string(address))
	if err != nil {
		l.t.rings.give()
		return err
	}
	r.in.Store(in)
	return nil
}

// takeRingSent serves {ring_sent, Version}.
func (r *receiver) takeRingSent(version int64) {
	if err := r.l.acceptRing(version); err != nil {
		r.logNoRing(err)
	}
}

func (l *link) acceptRing(version int64) error {
	r := &l.rings
	r.mu.Lock()
	defer r.mu.Unlock()
	request := r.request
	if request == nil {
		return nil
	}
	r.request = nil
	defer request.Close()
	if version != ringVersion {
		l.t.rings.give()
		return errors.New("the peer has refused; its log tells why")
	}
	out, err := request.Accept()
	if err != nil {
		l.t.rings.give()
		return err
	}
	r.out.Store(out)
	return nil
}

func (r *receiver) logNoRing(why error) {
	r.handOver() // a log may take long
	r.port.Logger().Debug("large messages do not go through shared memory", "peer", string(r.l.peer), "reason", why)
}

// endRingOut ends the way out, and a write that waits for it. No ring is added from now on.
func (l *link) endRingOut() {
	r := &l.rings
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	if r.request != nil {
		r.request.Close()
		r.request = nil
		l.t.rings.give()
	}
	if out := r.out.Swap(nil); out != nil {
		out.Close()
		l.t.rings.give()
	}
}

// endRingIn ends the way in. The last reader calls it, after the link has failed.
func (l *link) endRingIn() {
	l.endRingOut() // whoever has made the link fail may not have come that far
	if in := l.rings.in.Swap(nil); in != nil {
		in.Close()
		l.t.rings.give()
	}
}
