// SPDX-License-Identifier: Apache-2.0

package httpserve

import (
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitLeavesReserve(t *testing.T) {
	for _, test := range []struct{ flag, files, want int }{
		{0, 256, 64}, {0, 1024, 256}, {0, 4096, 3008}, {0, 65536, 61440}, {0, 0, 0},
		{100, 256, 100}, {200, 256, 200}, {100, 0, 100},
	} {
		if got := NewConnections(test.flag, test.files).limit; got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}

func TestAlarmNamesLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewConnections(0, 256)
		for range 64 {
			c.Enter()
		}
		if got := c.readings(time.Now()); got != nil {
			t.Errorf("before a refusal: %v", got)
		}
		c.Enter()
		const want = "refused 1 connections beyond its limit of 64, which is the limit of 256 open files, less a reserve of 192"
		if got := c.readings(time.Now()); len(got) != 1 || !strings.Contains(got[0].Text, want) {
			t.Errorf("after a refusal: %v", got)
		}
		if got := c.readings(time.Now().Add(time.Minute)); got != nil {
			t.Errorf("a minute later: %v", got)
		}
	})
}

func TestHijackedConnectionCountsUntilClosed(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		c := NewConnections(1, 0)
		c.Enter()
		c.connState(conn, http.StateHijacked)
		<-time.After(sweepPause)
		if c.Enter() {
			t.Error("it does not count while it is open")
		}
		conn.Close()
		<-time.After(sweepPause)
		if !c.Enter() || c.Enter() {
			t.Error("it has not made way for exactly one")
		}
	})
}
