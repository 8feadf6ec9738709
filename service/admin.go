// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/setting"
	"github.com/banyan-go/banyan/internal/textfile"
	"github.com/banyan-go/banyan/metrics"
	"github.com/banyan-go/banyan/observer"
)

const minSecret = 16

var observerHooks = friend.Of[observer.Observer]()

// parseUsers parses the file of -admin-auth. Its errors never quote a line, which may be a secret.
func parseUsers(text string) (users []observer.User, err error) {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	for i, line := range strings.Split(text, "\n") {
		f := strings.Fields(line)
		switch {
		case len(f) == 0 || strings.HasPrefix(f[0], "#"):
			continue
		case len(f) != 3:
			return nil, fmt.Errorf("line %d: want a name, a role and a secret, separated by spaces", i+1)
		}
		role, err := observerHooks.ParseRole(f[1])
		switch {
		case err != nil:
			return nil, fmt.Errorf("line %d: invalid role: %w", i+1, err)
		case len(f[2]) < minSecret:
			return nil, fmt.Errorf("line %d: the secret is too short: use at least %d random characters", i+1, minSecret)
		case slices.ContainsFunc(users, func(u observer.User) bool { return u.Secret == f[2] }):
			return nil, fmt.Errorf("line %d: another user has the same secret", i+1)
		}
		users = append(users, observer.User{Name: f[0], Role: role, Secret: f[2]})
	}
	if len(users) == 0 {
		return nil, fmt.Errorf("no users: add a line such as %q", "ann operator SECRET")
	}
	return users, nil
}

func (c *config) users() ([]observer.User, error) {
	if c.adminAuth == "" {
		return nil, nil
	}
	users, err := readUsers(c.adminAuth)
	if err == nil {
		err = setting.CheckPrivate(c.adminAuth, c.cookieGroup)
	}
	if err != nil {
		return nil, fmt.Errorf("-admin-auth %s: %w", c.adminAuth, err)
	}
	return users, nil
}

func readUsers(path string) ([]observer.User, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(b)
	if err != nil {
		return nil, err
	}
	return parseUsers(text)
}

// checkAdminRole refuses a -admin-role that would be ignored.
func (c *config) checkAdminRole() error {
	switch role, err := observerHooks.ParseRole(c.adminRole); {
	case err != nil:
		return fmt.Errorf("invalid -admin-role %q: %w", c.adminRole, err)
	case role == observer.Viewer:
		return nil
	case c.adminAuth != "":
		return errors.New("-admin-role and -admin-auth cannot be combined: give a user the role in the file of -admin-auth")
	case c.admin == "" && c.observer == "":
		return errors.New("-admin-role needs an observer: add -admin 127.0.0.1:9464")
	}
	return nil
}

// adminHandler serves the address of -admin. Health needs no secret. Without users, metrics are open too, and the rest
// needs the secret of the observer.
func (s *Service) adminHandler(pages *observer.Observer, users []observer.User) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/health/", s.probes())
	scrape := metrics.Handler(s.Node, metrics.Options{})
	secret := `the secret that "banyan observer --secret" prints`
	if len(users) > 0 {
		secret = "a secret from the file of -admin-auth"
		scrape = requireRole(users, observer.Viewer, secret, scrape)
	} else {
		users = []observer.User{{Secret: pages.Secret(), Role: observer.Inspector}}
	}
	mux.Handle("/metrics", scrape)
	mux.Handle("/debug/pprof/", requireRole(users, observer.Inspector, secret, http.HandlerFunc(serveProfile)))
	mux.Handle("/", pages)
	return mux
}

// requireRole takes a secret as a bearer token, or as the password of basic authentication. which describes it.
func requireRole(users []observer.User, least observer.Role, which string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		if !strings.EqualFold(scheme, "Bearer") {
			token = ""
		}
		given, role := sha256.Sum256([]byte(cmp.Or(password, token))), observer.Nobody
		for _, u := range users {
			if want := sha256.Sum256([]byte(u.Secret)); subtle.ConstantTimeCompare(given[:], want[:]) == 1 {
				role = u.Role
			}
		}
		switch {
		case role == observer.Nobody:
			w.Header().Set("WWW-Authenticate", `Basic realm="banyan"`)
			http.Error(w, "send "+which+", as a bearer token or a password", http.StatusUnauthorized)
		case role < least:
			http.Error(w, "this needs the role "+least.String()+": send the secret of such a user from the file of -admin-auth",
				http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
