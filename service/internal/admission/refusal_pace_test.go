// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"context"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/pressure"
)

func TestRefusalsHaveARate(t *testing.T) {
	now := time.Now()
	p := refusalPace{interval: time.Millisecond, measuredAt: now}
	free := 0
	for p.refused(now) == 0 {
		free++
	}
	if want := int(refusalBurst / time.Millisecond); free != want || p.acceptDelay(now) != time.Millisecond {
		t.Errorf("%d refusals held no connection, want %d; the listener pauses for %v", free, want, p.acceptDelay(now))
	}
	for range 100_000 {
		p.refused(now)
	}
	if hold := p.refused(now); hold != maxHold || p.acceptDelay(now.Add(maxHold)) != 0 {
		t.Errorf("a flood holds a connection for %v, and the listener for longer", hold)
	}
}

func TestHeldConnectionsResumeAFewAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 10 * pressure.Least
		gauge := pressure.New(t.Context().Done(), func() {})
		gauge.Inject(time.Second)
		<-time.After(2 * time.Second)
		a := &Control{gauge: gauge, pace: refusalPace{measuredAt: time.Now(), paidAt: time.Now().Add(maxHold)}}
		var resumed atomic.Int32
		for range clients {
			go func() {
				a.AfterRefusal(nil, func() {})
				resumed.Add(1)
			}()
		}
		<-time.After(maxHold + time.Millisecond)
		if n := resumed.Load(); n != pressure.Least {
			t.Errorf("%d connections have resumed in one round", n)
		}
		<-time.After(time.Minute)
		if n := resumed.Load(); n != clients {
			t.Errorf("only %d connections have resumed", n)
		}
	})
}

func TestHangUpIsNoticedWithUnreadBody(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports it")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if _, err := client.Write([]byte("a body")); err != nil || HungUp(server) {
		t.Errorf("a client that waits has hung up: %v", err)
	}
	client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for !HungUp(server) && ctx.Err() == nil {
		sleep(ctx.Done(), time.Millisecond)
	}
	if ctx.Err() != nil {
		t.Error("the hang-up was not noticed")
	}
}
