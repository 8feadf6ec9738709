// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/banyan-go/banyan/internal/pressure"
)

func TestListenerDiscardsWhatHasWaitedInTheKernel(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var a Control
	listener := a.Listener(inner, pressure.New(t.Context().Done(), func() {}), 0)
	defer listener.Close()
	request := func() net.Conn {
		conn, err := net.Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: 2\r\n\r\n{}")
		return conn
	}
	request().Close()
	overdue := request()
	sleep(nil, rampTime+CheckAfter) // the kernel's clock cannot be replaced
	recent := request()

	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	if accepted.RemoteAddr().String() != recent.LocalAddr().String() || a.Refused.Load() != 1 {
		t.Errorf("accepted %v, want %v; counted %d refusals", accepted.RemoteAddr(), recent.LocalAddr(), a.Refused.Load())
	}
	response, err := http.ReadResponse(bufio.NewReader(overdue), nil)
	if err != nil {
		t.Fatal(err)
	}
	if body, err := io.ReadAll(response.Body); response.StatusCode != http.StatusServiceUnavailable || string(body) != RefusalBody {
		t.Errorf("got %s, %q, %v", response.Status, body, err)
	}
}
