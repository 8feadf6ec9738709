// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// Role is a user's level of access.
type Role uint8

// The roles, in increasing order. Each includes the permissions of those before it.
const (
	// Nobody has no access.
	Nobody Role = iota
	// Viewer sees nodes, processes and their counters.
	Viewer
	// Inspector also sees process state, table contents, logs and profiles.
	Inspector
	// Operator stops, suspends and resumes processes, drains nodes, and moves placed processes. It also sees the
	// stored state of entities and the values of workflow runs, pauses and resumes job types, and retries and
	// discards dead letters.
	Operator
)

// String returns the name of the role, such as "viewer".
func (r Role) String() string {
	return [...]string{"nobody", "viewer", "inspector", "operator"}[min(r, Operator)]
}

// User is an account that can access the observer. The user enters Secret on the login page, or sends it in
// the header "Authorization: Bearer SECRET".
type User struct {
	Name   string
	Secret string // at least 16 characters
	Role   Role
}

// visitor is who makes a request.
type visitor struct {
	name string
	role Role
}

const (
	minSecret   = 16
	maxSessions = 1000
	sessionTime = 12 * time.Hour
)

// sessions are those who have given their secret.
type sessions struct {
	mu   sync.Mutex
	list map[string]session
}

type session struct {
	visitor
	until time.Time
}

func (s *sessions) open(v visitor, now time.Time) (id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.list == nil {
		s.list = map[string]session{}
	}
	for id, x := range s.list {
		if now.After(x.until) || len(s.list) >= maxSessions {
			delete(s.list, id)
		}
	}
	id = rand.Text()
	s.list[id] = session{v, now.Add(sessionTime)}
	return id
}

func (s *sessions) find(id string, now time.Time) (v visitor, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x, ok := s.list[id]
	return x.visitor, ok && now.Before(x.until)
}

// who finds out who makes a request. why says what is wrong if it is nobody.
func (o *Observer) who(r *http.Request) (v visitor, why string) {
	if f := o.opts.Authenticate; f != nil {
		name, role := f(r)
		return visitor{name, role}, "Access denied."
	}
	if secret, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return o.bySecret(secret), o.incorrectSecret()
	}
	if c, err := r.Cookie(cookieName(r)); err == nil {
		if v, ok := o.sessions.find(c.Value, time.Now()); ok {
			return v, ""
		}
	}
	if o.secret != "" {
		return visitor{}, "Log in with the observer's secret. " + whereTheLinkIs
	}
	return visitor{}, "Enter your secret to log in."
}

const whereTheLinkIs = `Open the link that the node has printed in its terminal, or run "banyan observer" to get it.`

func (o *Observer) incorrectSecret() string {
	if o.secret != "" {
		return "Incorrect secret. It changes when the node restarts. " + whereTheLinkIs
	}
	return "Incorrect secret."
}

// cookieName includes the port, because a browser shares cookies among the ports of a host.
func cookieName(r *http.Request) string {
	_, port, _ := net.SplitHostPort(r.Host) // "" for the default port
	return "banyan_observer" + port
}

func (o *Observer) bySecret(secret string) visitor {
	given := sha256.Sum256([]byte(secret))
	found := visitor{}
	for _, u := range o.users {
		want := sha256.Sum256([]byte(u.Secret))
		if subtle.ConstantTimeCompare(given[:], want[:]) == 1 && len(u.Secret) >= minSecret {
			found = visitor{u.Name, u.Role}
		}
	}
	return found
}

// hasLogin reports whether visitors log in with a secret.
func (o *Observer) hasLogin() bool { return o.opts.Authenticate == nil }

// login takes a secret, and gives a cookie for it.
func (o *Observer) login(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, 4<<10)
	v := o.bySecret(r.PostFormValue("secret"))
	if v.role == Nobody {
		o.refuse(w, r, o.incorrectSecret())
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName(r), Value: o.sessions.open(v, time.Now()), Path: o.opts.Prefix + "/", HttpOnly: true, Secure: r.TLS != nil,
		SameSite: http.SameSiteStrictMode, MaxAge: int(sessionTime / time.Second)})
	http.Redirect(w, r, o.opts.Prefix+"/", http.StatusSeeOther)
}
