// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"syscall"
	"time"
	"unsafe"
)

// A program that hangs keeps its port, and the kernel goes on taking connections for it. So the daemons of Banyan
// nodes share their port with others of the same user (SO_REUSEPORT), if need be: a node that takes over listens
// beside the one that hangs, and has the kernel give all new connections to itself.
const (
	soReusePort     = 15 // SO_REUSEPORT and SO_ATTACH_REUSEPORT_CBPF, which package syscall has no names for
	soReusePortCBPF = 51
)

// maxDaemons is how many may listen at a port, the hanging ones with it.
const maxDaemons = 8

// takeSeat is for one node at a time: of those that find out that the daemon hangs only one is to take over. If
// that one hangs too, there is another seat. The seat is free again when the listener is closed, or the program
// ends.
func takeSeat(port string) (net.Listener, error) {
	var err error
	for i := range maxDaemons {
		var l net.Listener
		l, err = net.Listen("unix", fmt.Sprintf("@banyan-epmd-%s-%d", port, i))
		if err == nil {
			return l, nil
		}
		if c, derr := net.DialTimeout("tcp", net.JoinHostPort(loopback, port), time.Second); derr == nil {
			c.SetDeadline(time.Now().Add(answerTime))
			c.Write([]byte{0, 1, 'n'})
			_, rerr := c.Read(make([]byte, 4))
			c.Close()
			if rerr == nil {
				return nil, errors.New("another node has")
			}
		}
	}
	return nil, err
}

// listenAsDaemon listens so that another program can take over later; with hangs it takes over now.
func listenAsDaemon(addr string, hangs bool) (net.Listener, error) {
	share := func(_, _ string, c syscall.RawConn) error {
		return setOption(c, func(fd int) error { return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, soReusePort, 1) })
	}
	var lc net.ListenConfig
	lc.SetMultipathTCP(false) // whose sockets take no filter
	if hangs {
		lc.Control = share
	}
	l, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	t := l.(*net.TCPListener)
	raw, err := t.SyscallConn()
	if err == nil && !hangs {
		// Only now: who does not ask for it when it binds finds the port taken, as long as the daemon answers.
		share("", "", raw) // without it nobody can take over
	}
	if !hangs {
		return l, err
	}
	d := &early{TCPListener: t}
	if err == nil {
		err = d.steer(raw)
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

func setOption(c syscall.RawConn, set func(fd int) error) error {
	var err error
	if cerr := c.Control(func(fd uintptr) { err = set(int(fd)) }); cerr != nil {
		return cerr
	}
	return err
}

// early is a listener that has accepted some connections before it was asked to.
type early struct {
	*net.TCPListener
	conns []net.Conn
}

// Accept gives those first.
func (l *early) Accept() (net.Conn, error) {
	if n := len(l.conns); n > 0 {
		c := l.conns[n-1]
		l.conns = l.conns[:n-1]
		return c, nil
	}
	return l.TCPListener.Accept()
}

// steer has the kernel give all new connections to this listener: by its number among those that share the port,
// which is found by trying.
func (l *early) steer(raw syscall.RawConn) error {
	for i := range maxDaemons {
		number := uint32(i+1) % maxDaemons // the one that hangs is 0, as a rule
		if err := setOption(raw, func(fd int) error { return giveTo(fd, number) }); err != nil {
			return err
		}
		if l.hears() {
			return l.SetDeadline(time.Time{})
		}
	}
	return errors.New("the kernel gives this node no connections")
}

// giveTo attaches a filter that says always the same.
func giveTo(fd int, number uint32) error {
	const ret = 0x06 // BPF_RET | BPF_K
	filter := &syscall.SockFilter{Code: ret, K: number}
	program := &syscall.SockFprog{Len: 1, Filter: filter}
	// There is no other function in package syscall that takes bytes.
	err := syscall.SetsockoptString(fd, syscall.SOL_SOCKET, soReusePortCBPF, unsafe.String((*byte)(unsafe.Pointer(program)), unsafe.Sizeof(*program)))
	runtime.KeepAlive(program)
	return err
}

// hears reports whether a new connection comes to this listener.
func (l *early) hears() bool {
	for range 2 {
		c, err := net.DialTimeout("tcp", l.Addr().String(), time.Second)
		if err != nil {
			return false
		}
		defer c.Close()
		for end := time.Now().Add(100 * time.Millisecond); ; {
			l.SetDeadline(end)
			got, err := l.TCPListener.Accept()
			if err != nil {
				return false
			}
			if got.RemoteAddr().String() == c.LocalAddr().String() {
				got.Close()
				break
			}
			l.conns = append(l.conns, got)
		}
	}
	return true
}
