// SPDX-License-Identifier: Apache-2.0

package shm

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
)

// An address is the name of a socket, a space and a secret. Every program of the machine can see the name, and send
// to it. The secret tells the reader's datagram from theirs.
const (
	namePrefix = "banyan-ring-"
	maxSecret  = 64
	// maxDatagrams is how many Accept looks at. Linux queues 10 or 512, as net.unix.max_dgram_qlen says.
	maxDatagrams = 1024
)

// Request is the socket at which a writer waits for its ring.
type Request struct {
	socket       int
	name, secret string
}

// NewRequest opens the socket.
func NewRequest() (*Request, error) {
	socket, err := newSocket()
	if err != nil {
		return nil, err
	}
	q := &Request{socket, namePrefix + rand.Text(), rand.Text()}
	if err := syscall.Bind(socket, &syscall.SockaddrUnix{Name: "@" + q.name}); err != nil {
		q.Close()
		return nil, os.NewSyscallError("bind", err)
	}
	return q, nil
}

func newSocket() (int, error) {
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	return fd, os.NewSyscallError("socket", err)
}

// Address is what Grant needs.
func (q *Request) Address() string { return q.name + " " + q.secret }

// Close closes the socket, with all that waits in it. No other call may follow.
func (q *Request) Close() { closeFD(q.socket) }

// Grant makes a ring, and sends it to the Request that has the address.
func Grant(address string) (*Reader, error) {
	name, secret, _ := strings.Cut(address, " ")
	if !strings.HasPrefix(name, namePrefix) || secret == "" || len(secret) > maxSecret {
		return nil, errors.New("the address is not that of a request for a ring")
	}
	file, err := newMemory()
	if err != nil {
		return nil, err
	}
	defer closeFD(file)
	m, err := mapMemory(file)
	if err != nil {
		return nil, err
	}
	wakeup, err := newWakeup()
	if err != nil {
		unmap(m)
		return nil, err
	}
	r := &Reader{memory: m, wakeup: wakeup}
	if err := send(name, secret, file, wakeup); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// send sends a datagram with descriptors to an abstract socket.
func send(name, secret string, fds ...int) error {
	socket, err := newSocket()
	if err != nil {
		return err
	}
	defer closeFD(socket)
	to := &syscall.SockaddrUnix{Name: "@" + name}
	return os.NewSyscallError("sendmsg", syscall.Sendmsg(socket, []byte(secret), syscall.UnixRights(fds...), to, 0))
}

// Accept takes the ring that Grant has sent. Call it after Grant has returned.
func (q *Request) Accept() (*Writer, error) {
	for range maxDatagrams {
		secret, _, err := q.receive(syscall.MSG_PEEK, nil) // a stranger's descriptors never become ours
		if err != nil {
			return nil, err
		}
		if subtle.ConstantTimeCompare(secret, []byte(q.secret)) == 0 {
			_, _, _ = q.receive(0, nil)
			continue
		}
		_, fds, err := q.receive(0, make([]byte, syscall.CmsgSpace(2*4)))
		if err != nil {
			return nil, err
		}
		return newWriter(fds)
	}
	return nil, errors.New("other programs flood the socket")
}

// receive reads a datagram, and as many of its descriptors as control has room for. The kernel closes the others.
func (q *Request) receive(flags int, control []byte) (secret []byte, fds []int, err error) {
	secret = make([]byte, maxSecret)
	n, controlLen, _, _, err := syscall.Recvmsg(q.socket, secret, control, flags|syscall.MSG_CMSG_CLOEXEC)
	if err != nil {
		return nil, nil, os.NewSyscallError("recvmsg", err)
	}
	messages, _ := syscall.ParseSocketControlMessage(control[:controlLen])
	for _, m := range messages {
		rights, _ := syscall.ParseUnixRights(&m)
		fds = append(fds, rights...)
	}
	return secret[:n], fds, nil
}

// newWriter takes over the descriptors of a ring: its memory and its eventfd.
func newWriter(fds []int) (*Writer, error) {
	if len(fds) != 2 {
		for _, fd := range fds {
			closeFD(fd)
		}
		return nil, fmt.Errorf("%d of 2 descriptors have come: are too many files open?", len(fds))
	}
	defer closeFD(fds[0])
	m, err := mapMemory(fds[0])
	if err != nil {
		closeFD(fds[1])
		return nil, err
	}
	return &Writer{memory: m, wakeup: os.NewFile(uintptr(fds[1]), "wakeup")}, nil
}
