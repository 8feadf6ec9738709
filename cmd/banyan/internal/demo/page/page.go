// SPDX-License-Identifier: Apache-2.0

package page

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/introspect/storage"
	"github.com/banyan-go/banyan/observer"
)

//go:embed job.html
var source string

var job = template.Must(template.New("job").Funcs(template.FuncMap{"size": Size, "speed": Speed, "clock": Clock}).Parse(source))

// Server serves the pages.
type Server struct {
	look  func() View
	act   Actions
	http  *http.Server
	addr  string
	token string

	node *banyan.Node // the guest

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
	err    error // of serving; read after wg
}

// Actions are what the page's buttons do. They are called from the goroutines of requests.
type Actions struct {
	Kill func(short string) error        // ends a node
	Add  func() (what string, err error) // starts one more, and says which
}

// Cluster is how the nodes are reached.
type Cluster struct {
	Cookie   string
	EPMDPort int
	Nodes    []banyan.Atom // that there are, or may be
}

// Start listens at addr and serves until Close. look says how the job is.
func Start(addr string, look func() View, act Actions, c Cluster) (*Server, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("the status page: %w: give another address with --http, or none with --http \"\"", err)
	}
	n, err := banyan.Start(guest, banyan.WithLogger(slog.New(slog.DiscardHandler)),
		banyan.WithTransport(dist.New(dist.Config{Cookie: c.Cookie, Names: caller{&dist.EPMD{Port: c.EPMDPort}}})))
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	s := &Server{look: look, act: act, addr: l.Addr().String(), token: rand.Text(), node: n}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	mux := http.NewServeMux()
	mux.Handle("/", observer.New(n, observer.Options{Title: "Banyan demo", Through: c.Nodes, Storage: storage.New(n), Local: observer.Operator,
		Sheets: []observer.Sheet{{Path: "job", Title: "The job", Show: s.show, Act: s.press}}}))
	mux.HandleFunc("POST /kill", s.action(func(r *http.Request) (string, error) { return "", s.act.Kill(r.PostFormValue("node")) }))
	mux.HandleFunc("POST /add", s.action(func(*http.Request) (string, error) { return s.act.Add() }))
	s.http = &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second, MaxHeaderBytes: 16 << 10,
		BaseContext: func(net.Listener) context.Context { return s.ctx }}
	s.wg.Go(func() { s.err = s.http.Serve(l) })
	return s, nil
}

// URL is the address of the pages, below which the job's is /job.
func (s *Server) URL() string { return "http://" + s.addr + "/" }

// Token is what a request must hold that kills or adds a node and does not come from the page.
func (s *Server) Token() string { return s.token }

// Close ends all requests and waits for them.
func (s *Server) Close() error {
	s.cancel()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = s.http.Close()
	}
	s.wg.Wait()
	_ = s.node.Stop(ctx) // it was there to ask only
	if s.err != nil && s.err != http.ErrServerClosed {
		return s.err
	}
	return err
}

// guest is the name of the node that asks the others. It takes no part in the cluster.
const guest = "banyan_page@127.0.0.1"

// caller finds nodes, and is found by nobody: it needs no port mapper, which one of the nodes is.
type caller struct{ dist.Names }

// Register does nothing.
func (caller) Register(context.Context, string, uint16, bool) (uint32, func(), error) {
	return 0, func() {}, nil
}

// show is the job's page.
func (s *Server) show(context.Context) (template.HTML, error) {
	var b bytes.Buffer
	err := job.Execute(&b, s.look())
	return template.HTML(b.String()), err
}

// press does what a button of it says.
func (s *Server) press(_ context.Context, form func(string) string) (string, error) {
	switch form("do") {
	case "kill":
		return "", s.act.Kill(form("node"))
	case "add":
		return s.act.Add()
	}
	return "", errors.New("unknown action")
}

// action serves what another program asks for that has the token.
func (s *Server) action(do func(*http.Request) (string, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, 4<<10)
		if subtle.ConstantTimeCompare([]byte(r.PostFormValue("token")), []byte(s.token)) != 1 {
			http.Error(w, "the token belongs to another run: reload the page", http.StatusForbidden)
			return
		}
		what, err := do(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		_, _ = fmt.Fprintln(w, what) // who asked may have gone
	}
}
