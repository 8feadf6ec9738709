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
	errNoRingsHere  = errors.New("this build does not support shared memory: it needs Linux on a supported CPU")
	errRingsOff     = errors.New("NoSharedMemory is set")
	errTooManyRings = fmt.Errorf("the node has %d rings already", maxRings)
	errNotPlainTCP  = errors.New("the connection is not plain TCP: it has TLS, a tunnel or a wrapper")
	errOtherMachine = errors.New("the peer is on another machine")
	errProxied      = errors.New("a proxy or NAT is between the nodes")
	errNoRingPeer   = errors.New("the peer is an Erlang node or an older Banyan node")
)

// rings are those of one link.
type rings struct {
	out        atomic.Pointer[shm.Writer] // used by who has link.writing
	in         atomic.Pointer[shm.Reader] // used by the reader
	understood atomic.Bool                // the peer knows the words of rings

	unshared int  // bytes of fragments since the last attempt to ask; owned by who has link.writing
	settled  bool // the link has asked, or never can; owned likewise

	mu      sync.Mutex
	request *shm.Request // guarded by mu; nil: no answer is awaited
	whyNot  string       // guarded by mu; why the last attempt to get out has failed
	ended   bool         // guarded by mu; no ring is added any more
}

// state is what LinkInfo tells.
func (r *rings) state() (shared bool, whyNot string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.out.Load() != nil, r.whyNot
}

// note keeps what came of an attempt. Call with mu held.
func (r *rings) note(err error) {
	if r.whyNot = ""; err != nil {
		r.whyNot = err.Error()
	}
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
		return "", "", errNoRingsHere
	}
	if l.t.cfg.NoSharedMemory {
		return "", "", errRingsOff
	}
	tcp, ok := l.conn.(*net.TCPConn)
	if !ok {
		return "", "", errNotPlainTCP
	}
	here, _ := tcp.LocalAddr().(*net.TCPAddr)
	there, _ := tcp.RemoteAddr().(*net.TCPAddr)
	if here == nil || there == nil || !there.IP.IsLoopback() && !there.IP.Equal(here.IP) {
		return "", "", errOtherMachine
	}
	return here.String(), there.String(), nil
}

// wantRing counts fragments that go over the connection, and asks for a ring when they are many. It is for who has
// writing, without mu.
func (l *link) wantRing(bytes int) {
	r := &l.rings
	if r.settled {
		return
	}
	if r.unshared += bytes; r.unshared < ringAfter {
		return
	}
	r.unshared = 0
	local, remote, err := l.ringEnds()
	r.settled = err != nil
	var address string
	r.mu.Lock()
	if err == nil {
		address, err = l.openRingRequest()
	}
	r.note(err)
	r.mu.Unlock()
	if err == nil {
		r.settled = true
		l.tell(ringWanted, ringVersion, []byte(address), []byte(local), []byte(remote))
	}
}

// openRingRequest gives the address to which the peer can send a ring. It may succeed later if it fails now. Call with
// rings.mu held.
func (l *link) openRingRequest() (address string, err error) {
	r := &l.rings
	switch {
	case r.ended:
		return "", net.ErrClosed
	case !r.understood.Load():
		return "", errNoRingPeer
	case !l.t.rings.take():
		return "", errTooManyRings
	}
	if r.request, err = shm.NewRequest(); err != nil {
		l.t.rings.give()
		return "", err
	}
	return r.request.Address(), nil
}

// answerRingWanted serves {ring_wanted, Version, Address, From, To}.
func (l *link) answerRingWanted(version int64, args etf.Tuple) {
	if err := l.grantRing(version, args); err != nil {
		l.tell(ringSent, 0, []byte(err.Error()))
	} else {
		l.tell(ringSent, ringVersion)
	}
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
		return errProxied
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

// takeRingSent serves {ring_sent, Version} and {ring_sent, 0, Why}.
func (l *link) takeRingSent(version int64, args etf.Tuple) {
	r := &l.rings
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.request == nil {
		return
	}
	out, err := acceptRing(r.request, version, args)
	r.request.Close()
	r.request = nil
	if r.note(err); err != nil {
		l.t.rings.give()
		return
	}
	r.out.Store(out)
}

func acceptRing(request *shm.Request, version int64, args etf.Tuple) (*shm.Writer, error) {
	if version == ringVersion {
		return request.Accept()
	}
	var why []byte
	if len(args) > 0 {
		why, _ = args[0].([]byte)
	}
	return nil, fmt.Errorf("the peer refuses: %.200q", why)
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
