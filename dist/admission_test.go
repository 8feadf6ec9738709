// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/cookiefile"
	"github.com/banyan-go/banyan/dist/internal/handshake"
)

// A cookie is changed while the nodes run: each is restarted three times, and any two of them get together at any moment.
func TestCookieIsChanged(t *testing.T) {
	steps := []struct{ cookie, other string }{{"old", ""}, {"old", "new"}, {"new", "old"}, {"new", ""}}
	for i := range steps {
		for _, k := range []int{i - 1, i, i + 1} {
			if k < 0 || k >= len(steps) {
				continue
			}
			m := newMemory()
			ta, _ := begin(t, m, "a@h", func(c *Config) { c.Cookie, c.OtherCookie = steps[i].cookie, steps[i].other })
			begin(t, m, "b@h", func(c *Config) { c.Cookie, c.OtherCookie = steps[k].cookie, steps[k].other })
			if _, err := ta.Peer(t.Context(), "b@h"); err != nil {
				t.Errorf("a node at step %d calls one at step %d: %v", i+1, k+1, err)
			}
		}
	}
	m := newMemory()
	ta, _ := begin(t, m, "a@h", func(c *Config) { c.Cookie = "guess" })
	begin(t, m, "b@h", func(c *Config) { c.Cookie, c.OtherCookie = "old", "new" })
	if _, err := ta.Peer(t.Context(), "b@h"); !errors.Is(err, ErrCookie) {
		t.Error("a third cookie:", err)
	}
}

// Each pair of nodes may have its own cookie, which can change while links are up.
func TestPeerCookies(t *testing.T) {
	m := newMemory()
	ta, a := begin(t, m, "a@h", func(c *Config) { c.Cookies = map[banyan.Atom]string{"b@h": "forb"} })
	tb, b := begin(t, m, "b@h", func(c *Config) { c.Cookies = map[banyan.Atom]string{"a@h": "forb"} })
	tc, c := begin(t, m, "c@h", nil)
	try := func(from *Transport, pf *fakePort, to banyan.Atom, pt *fakePort, want error) {
		t.Helper()
		p, err := from.Peer(t.Context(), to)
		if want != nil {
			if !errors.Is(err, want) {
				t.Errorf("%s to %s: %v", from.name, to, err)
			}
			return
		}
		if err != nil {
			t.Fatalf("%s to %s: %v", from.name, to, err)
		}
		pf.next(t, "up")
		pt.next(t, "up")
		p.Disconnect(nil)
		pf.next(t, "down")
		pt.next(t, "down")
	}
	try(ta, a, "b@h", b, nil)
	try(tb, b, "a@h", a, nil)
	try(ta, a, "c@h", c, nil)
	try(tc, c, "b@h", b, nil)
	if err := ta.SetCookie("c@h", "new"); err != nil {
		t.Fatal(err)
	}
	try(ta, a, "c@h", c, ErrCookie)
	try(tc, c, "a@h", a, ErrCookie)
	if err := tc.SetCookie("a@h", "new"); err != nil {
		t.Fatal(err)
	}
	try(ta, a, "c@h", c, nil)
	if err := errors.Join(ta.SetCookie("c@h", ""), tc.SetCookie("a@h", "")); err != nil {
		t.Fatal(err)
	}
	try(tc, c, "a@h", a, nil)
	for node, cookie := range map[banyan.Atom]string{"c": "x", "c@h": "\x00"} {
		if ta.SetCookie(node, cookie) == nil {
			t.Errorf("%q %q taken", node, cookie)
		}
	}
	if New(Config{}).SetCookie("a@h", "x") == nil || New(Config{}).Allow("a@h") == nil {
		t.Error("before Open")
	}
}

func TestAllow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory()
		ta, _ := begin(t, m, "a@h", noPoll)
		tb, b := begin(t, m, "b@h", func(c *Config) { noPoll(c); c.Allow = []banyan.Atom{"c@h", "other"} })
		var log logs
		b.log = slog.New(slog.NewTextHandler(&log, nil))
		tc, _ := begin(t, m, "c@h", noPoll)
		if _, err := ta.Peer(t.Context(), "b@h"); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "not_allowed") {
			t.Error(err)
		}
		if _, err := tb.Peer(t.Context(), "a@h"); !errors.Is(err, ErrNotAllowed) {
			t.Error("the list is for calls of ours as well:", err)
		}
		if _, err := shake(dialRaw(t, m, "b"), rawSide("x@other", "monster"), "b@h", true); err != nil {
			t.Error("a node of an allowed host:", err)
		}
		b.next(t, "up")
		if _, err := tc.Peer(t.Context(), "b@h"); err != nil {
			t.Error(err)
		}
		if tb.Allow("a b@h") == nil || tb.Allow("") == nil {
			t.Error("what is no name was taken")
		}
		if err := tb.Allow("a@h"); err != nil {
			t.Fatal(err)
		}
		if _, err := ta.Peer(t.Context(), "b@h"); err != nil {
			t.Error(err)
		}
		synctest.Wait() // it is logged when the caller has been told, or after that
		log.mu.Lock()
		defer log.mu.Unlock()
		if s := log.text.String(); !strings.Contains(s, "is not allowed") || !strings.Contains(s, "peer=a@h") {
			t.Error(s)
		}
	})
}

// Who guesses cookies becomes slow, and nobody else of its address is kept out: who is known does not even wait.
func TestFailedAttemptsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory()
		_, b := begin(t, m, "b@h", func(c *Config) { noPoll(c); c.MaxFailures = 6 })
		call := func(name, cookie string) (time.Duration, error) {
			c, start := dialRaw(t, m, "b"), time.Now()
			defer c.Close()
			_, err := shake(c, rawSide(name, cookie), "b@h", true)
			took := time.Since(start)
			synctest.Wait()
			if err == nil {
				b.next(t, "up")
				c.Close()
				b.next(t, "down")
			}
			return took, err
		}
		if took, err := call("known@h", "monster"); err != nil || took > 0 {
			t.Fatal(took, err)
		}
		start := time.Now()
		for i := range 106 {
			if took, err := call("raw@h", "guess"); !errors.Is(err, ErrCookie) || (took > 0) != (i >= 6) {
				t.Fatal(i, took, err)
			}
			if i%10 != 9 {
				continue
			}
			if took, err := call("known@h", "monster"); err != nil || took > 0 {
				t.Errorf("a known node: %v, %v", took, err)
			}
			if took, err := call(fmt.Sprintf("new%d@h", i), "monster"); err != nil || took > slowTime {
				t.Errorf("a new node: %v, %v", took, err)
			}
		}
		if d := time.Since(start); d < 20*time.Second {
			t.Errorf("106 guesses in %v", d)
		}
		if _, err := call("known@h", "guess"); !errors.Is(err, ErrCookie) {
			t.Fatal(err)
		}
		if took, err := call("known@h", "monster"); err != nil || took != slowTime {
			t.Errorf("somebody guesses under that name: %v, %v", took, err)
		}
		pass(time.Minute)
		if took, err := call("raw@h", "monster"); err != nil || took > 0 {
			t.Error("after a minute:", took, err)
		}
	})
}

// Callers that only connect do not keep others out, of their own address or of another one.
func TestSilentCallersMakeRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory()
		tb, b := begin(t, m, "b@h", func(c *Config) { noPoll(c); c.MaxPending, c.MaxPendingPerHost = 6, 3 })
		for i := range 20 {
			dialRaw(t, m, "b")
			synctest.Wait()
			if n := len(tb.pending); n > 3 {
				t.Fatalf("%d of one address in the handshake", n)
			}
			if _, err := shake(dialRaw(t, m, "b"), rawSide(fmt.Sprintf("n%d@h", i), "monster"), "b@h", true); err != nil {
				t.Fatal(i, err)
			}
			b.next(t, "up")
		}
		pass(8 * time.Second) // the time for a handshake
		synctest.Wait()
		if n := len(tb.pending) + len(tb.admission.inside); n != 0 {
			t.Errorf("%d still in the handshake", n)
		}
	})
}

// A caller that sends a byte now and then does not keep its place: the handshake has one time in all.
func TestDrippingCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory()
		begin(t, m, "b@h", noPoll)
		c := dialRaw(t, m, "b")
		start := time.Now()
		var drip sync.WaitGroup
		drip.Go(func() {
			for _, b := range []byte("\x00\xffN\x00\x00\x00\x0d\x07\xdf\x7f\xbc\x00\x00\x00\x05\x00\x05") {
				if _, err := c.Write([]byte{b}); err != nil {
					return
				}
				pass(time.Second)
			}
		})
		io.ReadAll(c)
		if d := time.Since(start); d != 7*time.Second {
			t.Error(d)
		}
		drip.Wait()
	})
}

// Who calls us and is called by us at the same time cannot have us answer our own challenge.
func TestReflectedChallenge(t *testing.T) {
	m := newMemory()
	ta, a := begin(t, m, "a@h", nil)
	l, err := m.Listen("")
	if err != nil {
		t.Fatal(err)
	}
	port, err := portOf(l.Addr())
	if err != nil {
		t.Fatal(err)
	}
	m.Register(t.Context(), "evil", port, false)
	// The attacker, without the cookie, gets our challenge to one call...
	c := dialRaw(t, m, "a")
	d := handshake.NewDialler(rawSide("other@h", "?"), "a@h")
	writeMessage(c, d.Start())
	if status, err := readMessage(c); err != nil || string(status) != "sok" {
		t.Fatal(string(status), err)
	}
	challenge, err := readMessage(c)
	if err != nil {
		t.Fatal(err)
	}
	// ... and gives it to us when we call it.
	answer := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		if err != nil {
			answer <- err
			return
		}
		defer c.Close()
		evil := handshake.NewAcceptor(rawSide("evil@h", "?"))
		name, _ := readMessage(c)
		evil.Receive(name)
		msgs := evil.Decide(handshake.StatusOK)
		copy(msgs[1][9:13], challenge[9:13])
		writeMessage(c, msgs...)
		_, err = readMessage(c)
		answer <- err
	}()
	if _, err := ta.Peer(t.Context(), "evil@h"); !errors.Is(err, handshake.ErrReflected) {
		t.Error(err)
	}
	if err := <-answer; err == nil {
		t.Error("our digest was sent")
	}
	a.quiet(t)
	ta.admission.mu.Lock()
	defer ta.admission.mu.Unlock()
	if n := len(ta.admission.asked); n != 1 {
		t.Errorf("%d challenges are remembered", n)
	}
}

// A cookie that can be guessed is warned of, sooner where others than this machine's users can try.
func TestWeakCookies(t *testing.T) {
	for _, c := range []struct {
		cookie, addr string
		weak         bool
	}{
		{"x", "127.0.0.1:9", true}, {"monster", "127.0.0.1:9", false}, {"monster", "0.0.0.0:9", true}, {"monster", "[::]:9", true},
		{"ABCDEFGHIJKLMNOPQRST", "0.0.0.0:9", false},
	} {
		if got := cookiefile.Weak(c.cookie, memAddr(c.addr)); (got != "") != c.weak {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// The cookie alone is enough for a link, or it is not.
func TestBeyondCookie(t *testing.T) {
	m, ca := newMemory(), newAuthority(t)
	for name, more := range map[banyan.Atom]func(*Config){
		"": nil, "tls@h": func(c *Config) { c.TLS = ca.issue(t, "n", time.Now().Add(time.Hour), "h") },
		"allow@h":   func(c *Config) { c.Allow = []banyan.Atom{"b@h"} },
		"cookies@h": func(c *Config) { c.Cookies = map[banyan.Atom]string{"b@h": "forb"} },
	} {
		tr, _ := begin(t, m, cmp.Or(name, "plain@h"), more)
		if got := tr.BeyondCookie(); got != (name != "") {
			t.Errorf("%q: %v", name, got)
		}
	}
}
