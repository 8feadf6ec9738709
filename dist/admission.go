// SPDX-License-Identifier: Apache-2.0

package dist

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist/internal/cookiefile"
	"github.com/banyan-go/banyan/dist/internal/gate"
	"github.com/banyan-go/banyan/dist/internal/handshake"
)

// ErrNotAllowed: Config.Allow, or Transport.Allow, does not name that node. Add it, or leave it out.
var ErrNotAllowed = errors.New("dist: the node is not allowed")

// admission is what nodes are judged by before they get a link.
type admission struct {
	mu      sync.Mutex             // a leaf
	cookie  string                 // for all without one of their own; set once
	other   string                 // that callers may have as well; "": none; set once
	cookies map[banyan.Atom]string // guarded by mu
	allow   []banyan.Atom          // guarded by mu; nil: everybody
	gate    *gate.Gate             // guarded by mu
	known   map[banyan.Atom]bool   // guarded by mu; who has proved itself
	inside  []*visitor             // guarded by mu; who is in the handshake, by arrival
	perHost int                    // how many of inside may be of one address
	asked   map[uint32]int         // guarded by mu; our challenges that callers have not answered yet
}

// newAdmission takes what cfg, which is complete and valid, says.
func newAdmission(cfg *Config, cookie, other string) *admission {
	return &admission{cookie: cookie, other: other, cookies: maps.Clone(cfg.Cookies), allow: slices.Clone(cfg.Allow), asked: make(map[uint32]int), perHost: cfg.MaxPendingPerHost,
		gate: gate.New(gate.Limits{Failures: cfg.MaxFailures, Per: time.Minute})}
}

// cookieFor is the cookie for one node.
func (a *admission) cookieFor(node banyan.Atom) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c, ok := a.cookies[node]; ok {
		return c
	}
	return a.cookie
}

// cookiesOf are those that a caller may have.
func (a *admission) cookiesOf(node banyan.Atom) (cookie, other string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c, ok := a.cookies[node]; ok {
		return c, c
	}
	return a.cookie, cmp.Or(a.other, a.cookie)
}

// allowed reports whether we want to have to do with a node.
func (a *admission) allowed(node banyan.Atom) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, host, _ := strings.Cut(string(node), "@")
	return a.allow == nil || slices.Contains(a.allow, node) || slices.Contains(a.allow, banyan.Atom(host))
}

// visitor is a caller in the handshake.
type visitor struct {
	conn  net.Conn
	addr  string
	named bool // it has said who it is
}

// maxKnown is how many names are remembered that have proved themselves.
const maxKnown = 4096

// slowTime is how long callers wait that are not known, from an address where too many have failed. A node that belongs
// here hardly notices; who guesses cookies gets few tries.
const slowTime = 250 * time.Millisecond

// enter lets a caller into the handshake. Of those who say nothing the oldest must go, if there are too many of its
// address or, with full, in all: they shall not keep out others.
func (a *admission) enter(conn net.Conn, addr string, full bool) *visitor {
	v := &visitor{conn: conn, addr: addr}
	a.mu.Lock()
	defer a.mu.Unlock()
	of := 0
	for _, other := range a.inside {
		if other.addr == addr {
			of++
		}
	}
	switch {
	case of >= a.perHost:
		a.sendAway(func(v *visitor) bool { return v.addr == addr })
	case full:
		a.sendAway(func(*visitor) bool { return true })
	}
	a.inside = append(a.inside, v)
	return v
}

// sendAway closes the connection of the oldest visitor of some, of those first that have not said who they are. With mu
// held.
func (a *admission) sendAway(of func(*visitor) bool) {
	oldest := slices.IndexFunc(a.inside, func(v *visitor) bool { return of(v) && !v.named })
	if oldest < 0 {
		oldest = slices.IndexFunc(a.inside, of)
	}
	if oldest >= 0 {
		a.inside[oldest].conn.Close()
		a.inside = slices.Delete(a.inside, oldest, oldest+1)
	}
}

// settle makes a visitor stay: it has proved that it belongs here.
func (a *admission) settle(v *visitor) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.Index(a.inside, v); i >= 0 {
		a.inside = slices.Delete(a.inside, i, i+1)
	}
}

// leave ends a visit. Who has shown a wrong cookie is remembered; so is who has proved itself.
func (a *admission) leave(v *visitor, name banyan.Atom, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.Index(a.inside, v); i >= 0 {
		a.inside = slices.Delete(a.inside, i, i+1)
	}
	switch {
	case errors.Is(err, ErrCookie):
		a.gate.Failed(v.addr, time.Now())
		delete(a.known, name)
	case err == nil:
		if a.known == nil || len(a.known) >= maxKnown {
			a.known = make(map[banyan.Atom]bool)
		}
		a.known[name] = true
	}
}

// waits is how long a caller of that name is to wait.
func (a *admission) waits(v *visitor, name banyan.Atom) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	v.named = true
	if a.known[name] || !a.gate.Slow(v.addr, time.Now()) {
		return 0
	}
	return slowTime
}

// ask notes a challenge that a caller gets; done forgets it.
func (a *admission) ask(challenge uint32) (done func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asked[challenge]++
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.asked[challenge]--; a.asked[challenge] == 0 {
			delete(a.asked, challenge)
		}
	}
}

// reflected reports whether a challenge that a node we dialled gave us is one that we gave somebody who called us. Answering
// it would give that caller, who knows no cookie, the answer.
func (a *admission) reflected(challenge uint32) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.asked[challenge] > 0
}

// Cookie is the cookie of all peers that have none of their own; "" before Open. Who has it owns the cluster: keep it out of logs.
func (t *Transport) Cookie() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.admission == nil {
		return ""
	}
	return t.admission.cookie
}

// BeyondCookie reports whether a peer needs more than the cookie of all to get a link: a certificate, a place in Allow, or a cookie of
// its own. False before Open.
func (t *Transport) BeyondCookie() bool {
	t.mu.Lock()
	a := t.admission
	t.mu.Unlock()
	if a == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return t.keys != nil || a.allow != nil || len(a.cookies) > 0
}

// OtherCookie is the second cookie that callers may have, see Config.OtherCookie; "" if there is none, and before Open.
func (t *Transport) OtherCookie() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.admission == nil {
		return ""
	}
	return t.admission.other
}

// SetCookie gives the links with one node a cookie of their own from now on, as erlang:set_cookie/2; links that are up stay.
// An empty cookie takes that back. The node that it talks to must have the same for this node. Before Open it is an error.
func (t *Transport) SetCookie(node banyan.Atom, cookie string) error {
	if err := handshake.CheckName(string(node)); err != nil {
		return fmt.Errorf("dist: SetCookie: %w", err)
	}
	if cookie != "" {
		if err := cookiefile.Check(cookie); err != nil {
			return fmt.Errorf("dist: SetCookie %s: %w", node, err)
		}
	}
	a, err := t.admitted()
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case cookie == "":
		delete(a.cookies, node)
	case a.cookies == nil:
		a.cookies = map[banyan.Atom]string{node: cookie}
	default:
		a.cookies[node] = cookie
	}
	return nil
}

// Allow adds to the nodes that this one has to do with; see Config.Allow. The first call, where that was empty, shuts out all
// others, as net_kernel:allow/1 does. Links that are up stay. Before Open it is an error.
func (t *Transport) Allow(nodes ...banyan.Atom) error {
	if err := checkAllow(nodes); err != nil {
		return fmt.Errorf("dist: %w", err)
	}
	a, err := t.admitted()
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, n := range nodes {
		if !slices.Contains(a.allow, n) {
			a.allow = append(a.allow, n)
		}
	}
	return nil
}

// admitted is t.admission of an open transport.
func (t *Transport) admitted() (*admission, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.open {
		return nil, errors.New("dist: not open yet: use Config")
	}
	return t.admission, nil
}

// checkAllow refuses what names neither a node nor a host.
func checkAllow(nodes []banyan.Atom) error {
	for _, n := range nodes {
		name := string(n)
		if !strings.Contains(name, "@") {
			name = "x@" + name
		}
		if err := handshake.CheckName(name); err != nil {
			return fmt.Errorf("Allow: %q is neither a node nor a host", n)
		}
	}
	return nil
}
