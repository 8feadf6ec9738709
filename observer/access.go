// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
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

// ParseRole returns the role with a name. Its error has the remedy, and does not quote the name.
func (internals) ParseRole(name string) (Role, error) {
	for role := Viewer; role <= Operator; role++ {
		if role.String() == name {
			return role, nil
		}
	}
	return Nobody, errors.New("use viewer, inspector or operator")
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
	maxLogin    = 4 << 10 // bytes of the form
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
	origin string // of the page that logged in; "" if the client has named none
	until  time.Time
}

func (s *sessions) open(v visitor, origin string, now time.Time) (id string) {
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
	s.list[id] = session{v, origin, now.Add(sessionTime)}
	return id
}

func (s *sessions) close(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.list, id)
}

func (s *sessions) find(id string, now time.Time) (session, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x, ok := s.list[id]
	return x, ok && now.Before(x.until)
}

// who finds out who makes a request. why says what is wrong if it is nobody.
func (o *Observer) who(r *http.Request) (v visitor, why string) {
	if f := o.opts.Authenticate; f != nil {
		name, role := f(r)
		return visitor{name, role}, "Access denied."
	}
	if s, ok := o.sessionOf(r); ok {
		return s.visitor, ""
	}
	if secret := bearerToken(r); secret != "" {
		return o.bySecret(secret), o.incorrectSecret()
	}
	if o.secret != "" {
		return visitor{}, "Log in with the observer's secret. " + whereTheLinkIs
	}
	return visitor{}, "Enter your secret to log in."
}

// sessionOf returns the session that identifies the visitor of a request. A correct bearer token takes precedence.
// Another one may be that of a proxy, which has its own login.
func (o *Observer) sessionOf(r *http.Request) (session, bool) {
	c, err := r.Cookie(cookieName(r))
	if err != nil || o.bySecret(bearerToken(r)).role != Nobody {
		return session{}, false
	}
	return o.sessions.find(c.Value, time.Now())
}

func bearerToken(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return token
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
	v := o.bySecret(r.PostFormValue("secret"))
	if v.role == Nobody {
		o.refuse(w, r, o.incorrectSecret())
		return
	}
	origin := originOf(r)
	// Without a Path, a browser limits the cookie to the directory in which it sees the pages.
	http.SetCookie(w, &http.Cookie{
		Name:     cookieName(r),
		Value:    o.sessions.open(v, origin, time.Now()),
		HttpOnly: true,
		Secure:   r.TLS != nil || strings.HasPrefix(origin, "https://"),
		SameSite: http.SameSiteStrictMode,
		MaxAge:   int(sessionTime / time.Second),
	})
	seeOther(w, o.ownPage(r.PostFormValue("next")))
}

// ownPage returns an address if it is that of a page of this observer, and otherwise that of the overview. Anybody can
// make a link to the login.
func (o *Observer) ownPage(address string) string {
	path, query, _ := strings.Cut(address, "?")
	values, err := url.ParseQuery(query)
	if err != nil || !slices.ContainsFunc(o.served, func(p page) bool { return p.path == path }) {
		return ""
	}
	return strings.TrimSuffix(path+"?"+values.Encode(), "?")
}

func (o *Observer) logOut(w http.ResponseWriter, r *http.Request) {
	if c, err := r.Cookie(cookieName(r)); err == nil {
		o.sessions.close(c.Value)
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName(r), MaxAge: -1})
	seeOther(w, "log-in")
}
