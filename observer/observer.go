// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"html/template"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/observerlink"
	"github.com/banyan-go/banyan/internal/ops"
)

// Options configures an [Observer]. With the zero value, only a request with the observer's random secret has access,
// as a [Viewer].
type Options struct {
	// Title is the title of the pages. The default is the node's name.
	Title string
	// Prefix is the URL path under which the pages are served, such as "/observer". The default is the root.
	// Omit a path that a proxy or [http.StripPrefix] removes.
	Prefix string
	// Through lists the nodes to query. The first that responds is used. The default is the local node.
	Through []banyan.Atom
	// Local is the role that [Observer.Secret] gives, when neither Users nor Authenticate is set. The default is
	// [Viewer].
	Local Role
	// Users lists the accounts that have access. If there are any, the observer has no secret of its own.
	Users []User
	// Authenticate, if set, identifies the user of each request, and Users is ignored. Return [Nobody] to refuse a
	// request.
	Authenticate func(*http.Request) (name string, role Role)
	// Sheets are custom pages to add to the observer.
	Sheets []Sheet
}

// Sheet is a custom page that is served alongside the built-in ones.
type Sheet struct {
	// Path is the page's URL path, a single word. Title is its label in the menu.
	Path, Title string
	// Show renders the content of the page. It is called twice a second while the page is open.
	Show func(ctx context.Context) (template.HTML, error)
	// Act, if set, handles forms that are posted to the page's own URL. form returns the value of a field, and said
	// is the response for a client that asks for text/plain. Act requires the [Operator] role, and each call is
	// logged.
	Act func(ctx context.Context, form func(name string) string) (said string, err error)
}

// Observer is an [http.Handler] that serves the web UI.
type Observer struct {
	//lint:ignore U1000 friend.Of uses it
	grant
	node     *banyan.Node
	opts     Options
	remedies remedies
	secret   string // "" with Users or Authenticate
	users    []User // those of opts, or the holder of secret
	mux      *http.ServeMux
	sessions sessions
	pages    cache
	history  history
	alarms   lastAlarms
	acting   atomic.Int32 // actions that have not returned
	profiles profiles
	rankings rankings
	view     ops.View

	featureCache featureCache
	submissions  submissions
	served       []page // the built-in pages and the sheets
}

// New returns an Observer to mount in an existing HTTP server. To serve it on its own listener, use [Start]. If the
// program runs in a terminal, New prints the link with the secret there, with a placeholder for the server's address.
func New(node *banyan.Node, o Options) *Observer {
	v := newObserver(node, o, optionRemedies)
	observerlink.Publish(node, v.link(""))
	return v
}

// Secret returns the observer's random secret, or "" if [Options.Users] or [Options.Authenticate] is set. To log in,
// append "#secret=SECRET" to the URL of a page, or send the header "Authorization: Bearer SECRET". Do not log it.
func (o *Observer) Secret() string { return o.secret }

func (o *Observer) link(address string) observerlink.Link {
	return observerlink.Link{Address: address, Prefix: o.opts.Prefix, Secret: o.secret}
}

func newObserver(node *banyan.Node, o Options, r remedies) *Observer {
	o.Prefix = strings.TrimSuffix(o.Prefix, "/")
	if o.Title == "" {
		o.Title = string(node.Name())
	}
	v := &Observer{node: node, opts: o, remedies: r, view: ops.Through(o.Through...), mux: http.NewServeMux()}
	v.users = o.Users
	if len(o.Users) == 0 && o.Authenticate == nil {
		v.secret = rand.Text()
		v.users = []User{{Name: "the holder of the link", Secret: v.secret, Role: max(o.Local, Viewer)}}
	}
	v.routes()
	return v
}

// ServeHTTP serves a page.
func (o *Observer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	if o.opts.Prefix != "" && r.URL.Path == o.opts.Prefix { // without the prefix it would lead to the root of the server
		http.Redirect(w, r, o.opts.Prefix+"/", http.StatusTemporaryRedirect)
		return
	}
	http.StripPrefix(o.opts.Prefix, o.mux).ServeHTTP(w, r)
}

// Server is an HTTP server for an [Observer]. [Start] creates one.
type Server struct {
	http   *http.Server
	url    string
	link   observerlink.Link
	cancel context.CancelFunc
	once   sync.Once
	done   chan struct{}
	err    error // of serving, before done is closed
}

// Start listens on the TCP address addr, and serves an Observer in the background until the node stops or
// [Server.Close] is called. If the program runs in a terminal, Start prints [Server.Link] there. It returns an error if
// a user's secret is too short.
func Start(node *banyan.Node, addr string, o Options) (*Server, error) {
	return start(node, addr, o, optionRemedies)
}

func start(node *banyan.Node, addr string, o Options, r remedies) (*Server, error) {
	for _, u := range o.Users {
		if len(u.Secret) < minSecret {
			return nil, fmt.Errorf("observer: the secret of %q is too short: want at least %d characters", u.Name, minSecret)
		}
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("observer: %w", err)
	}
	h := newObserver(node, o, r)
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{url: "http://" + l.Addr().String() + h.opts.Prefix + "/", cancel: cancel, done: make(chan struct{})}
	s.http = &http.Server{Handler: h, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 30 * time.Second, WriteTimeout: time.Minute,
		IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10, BaseContext: func(net.Listener) context.Context { return ctx }}
	s.link = h.link(l.Addr().String())
	unpublish := observerlink.Publish(node, s.link)
	go func() {
		defer close(s.done)
		defer unpublish()
		s.err = s.http.Serve(l)
	}()
	node.AtStop(func(context.Context) { _ = s.Close() })
	return s, nil
}

// URL returns the base URL of the pages, such as "http://127.0.0.1:4040/".
func (s *Server) URL() string { return s.url }

// Link returns a URL that logs a browser in: it includes [Observer.Secret], if there is one. Do not log it.
func (s *Server) Link() string { return s.link.URL("127.0.0.1") }

// Close stops the server. It cancels all requests, waits up to a second for them to return, and then closes their
// connections. It can be called more than once.
func (s *Server) Close() (err error) {
	s.once.Do(func() {
		s.cancel()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		err = s.http.Shutdown(ctx)
		if err != nil {
			err = s.http.Close()
		}
	})
	<-s.done
	if s.err != nil && !errors.Is(s.err, http.ErrServerClosed) {
		return s.err
	}
	return err
}
