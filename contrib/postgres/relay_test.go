// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/banyan-go/banyan/internal/test/sqlserver"
)

// relay stands between clients and the test's server.
type relay struct {
	url  string
	trap atomic.Pointer[trap]
}

type trap struct {
	marks  [2]string
	atOnce bool
	caught chan func() error // delivers the request; has room for one
}

func newRelay(t *testing.T, port int) *relay {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	r := &relay{url: sqlserver.URL("postgres", l.Addr().(*net.TCPAddr).Port)}
	var work sync.WaitGroup
	t.Cleanup(func() {
		l.Close()
		work.Wait()
	})
	work.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			work.Go(func() { r.serve(client, port) })
		}
	})
	return r
}

// intercept breaks the connection of the next request that contains both marks. The server gets the request at once, or
// when deliver is called. In both cases it has finished with it when deliver returns.
func (r *relay) intercept(mark1, mark2 string, atOnce bool) (deliver func() error) {
	t := &trap{[2]string{mark1, mark2}, atOnce, make(chan func() error, 1)}
	r.trap.Store(t)
	return func() error {
		if r.trap.Load() == t {
			return errors.New("no request was intercepted")
		}
		return (<-t.caught)()
	}
}

func (r *relay) serve(client net.Conn, port int) {
	defer client.Close()
	server, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return
	}
	var muted atomic.Bool
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer client.Close()
		for buf := make([]byte, 1<<16); ; {
			n, err := server.Read(buf)
			if err != nil {
				return
			}
			if !muted.Load() {
				_, _ = client.Write(buf[:n]) // its reader sees the error too
			}
		}
	}()
	finish := func(request []byte) error {
		defer server.Close()
		_, err := io.Copy(server, bytes.NewReader(request))
		err = errors.Join(err, server.(*net.TCPConn).CloseWrite())
		<-ended
		return err
	}
	for buf := make([]byte, 1<<16); ; {
		n, err := client.Read(buf)
		t, request := r.trap.Load(), buf[:n]
		if t != nil && bytes.Contains(request, []byte(t.marks[0])) && bytes.Contains(request, []byte(t.marks[1])) && r.trap.CompareAndSwap(t, nil) {
			muted.Store(true)
			deliver := sync.OnceValue(func() error { return finish(request) })
			t.caught <- deliver
			if t.atOnce {
				_ = deliver() // the test gets the error
			}
			return
		}
		if err == nil {
			_, err = server.Write(request)
		}
		if err != nil {
			_ = finish(nil)
			return
		}
	}
}
