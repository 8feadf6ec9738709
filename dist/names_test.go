// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
)

// known registers a name until the test ends.
func known(t *testing.T, e *EPMD, name string, port uint16) (unregister func()) {
	t.Helper()
	_, unregister, err := e.Register(t.Context(), name, port, true)
	if err != nil {
		t.Fatal(name, err)
	}
	t.Cleanup(unregister)
	return unregister
}

func finds(t *testing.T, e *EPMD, host, name string, port int) {
	t.Helper()
	if addr, err := e.Lookup(t.Context(), host, name); err != nil || addr != fmt.Sprintf("%s:%d", host, port) {
		t.Errorf("%s at %s: %s, %v", name, host, addr, err)
	}
}

// Who is the daemon at one address is found there, and the nodes of its host register as ever.
func TestDaemonAtOneAddress(t *testing.T) {
	needs.Loopback(t, "127.0.0.2")
	e := &EPMD{Port: freePort(t), Listen: "127.0.0.2"}
	known(t, e, "a", 1111)
	known(t, &EPMD{Port: e.Port}, "b", 2222)
	for _, host := range []string{"127.0.0.1", "127.0.0.2"} {
		finds(t, e, host, "a", 1111)
		finds(t, e, host, "b", 2222)
	}
}

// The name of a node that has just stopped is free.
func TestNameIsFreeAtOnce(t *testing.T) {
	e := &EPMD{Port: freePort(t)}
	known(t, e, "first", 1) // and the daemon
	for range 300 {
		known(t, e, "again", 2)()
	}
}

// The daemon hangs, as a program does that is stopped: its port takes connections, and nobody answers. One of those
// who find that out takes over, and all are found there; also when the one that hung goes on.
func TestDaemonHangs(t *testing.T) {
	needs.Time(t)
	if runtime.GOOS != "linux" {
		t.Skip("only Linux gives the port to another one")
	}
	t.Parallel()
	e := &EPMD{Port: freePort(t)}
	hung, err := listenAsDaemon(fmt.Sprintf("127.0.0.1:%d", e.Port), false)
	if err != nil {
		t.Fatal(err)
	}
	defer hung.Close()
	var all sync.WaitGroup
	for i := range 5 {
		all.Go(func() { known(t, e, fmt.Sprint("n", i), uint16(1000+i)) })
	}
	all.Wait()
	for i := range 5 {
		finds(t, e, "127.0.0.1", fmt.Sprint("n", i), 1000+i)
	}
	start := time.Now()
	for range 50 { // each has another port, by which the kernel might choose
		finds(t, e, "127.0.0.1", "n3", 1003)
	}
	if d := time.Since(start); d > answerTime {
		t.Error("some of the connections went to the one that hangs")
	}
}
