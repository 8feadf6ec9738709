// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/freeport"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/servicehook"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/internal/outcome"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

type cart struct{ Items int }

func newCart(context.Context, *banyan.Self) (*cart, error) { return &cart{}, nil }

type addItem struct{ N int }

func (m addItem) Call(c *cart, _ *banyan.Self) (int, error) {
	if m.N == 0 {
		return 0, errors.New("nothing to add")
	}
	c.Items += m.N
	return c.Items, nil
}

func init() { banyan.RegisterCall[addItem]("service test add") }

// free reserves an address. A port that the system had chosen could go to any connection before the test listens.
func free(t *testing.T) string {
	port, lock, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lock.Close() })
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
}

func get(url string) (int, string) {
	r, err := http.Get(url)
	if err != nil {
		return 0, err.Error()
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	if err != nil {
		return 0, err.Error()
	}
	return r.StatusCode, strings.TrimSpace(string(b))
}

// One node without a configuration keeps what it has in a folder, says when it can work, and ends in order.
func TestOneNode(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "cookie"), []byte("a-secret-of-this-test"), 0o600); err != nil {
		t.Fatal(err)
	}
	for life := 1; life <= 2; life++ {
		carts := place.Entities("cart", newCart, place.Saved(), place.Shards(4))
		addr, epmd := free(t), free(t)
		_, port, _ := net.SplitHostPort(epmd)
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		var made atomic.Int64
		go func() {
			ended <- Run(ctx, "shop", []string{"-data", dir, "-http", addr, "-epmd", port, "-cookie-file", filepath.Join(dir, "cookie"),
				"-drain", "1h"}, carts, // nobody can take what it has, so it does not wait for that
				HTTP(func(*Service) http.Handler {
					made.Add(1)
					return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
						n := 1
						switch r.URL.Path {
						case "/none":
							n = 0
						case "/news":
							Events(w, r, make(chan int))
							return
						}
						total, err := banyan.Call(r.Context(), carts.Of("user"), addItem{n})
						Answer(w, total, err)
					})
				}))
		}()
		for until := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
			status, body := get("http://" + addr + "/health/ready")
			if status == http.StatusOK {
				break
			}
			select {
			case err := <-ended:
				t.Fatal(err)
			default:
			}
			if time.Now().After(until) {
				t.Fatal(status, body)
			}
		}
		if len(friend.Of[sysmon.Monitor]().Records(slog.LevelInfo, 10)) == 0 {
			t.Error("banyan logs would show nothing")
		}
		if status, body := get("http://" + addr + "/"); status != http.StatusOK || body != fmt.Sprint(life) {
			t.Error(status, body)
		}
		if status, body := get("http://" + addr + "/none"); status != http.StatusUnprocessableEntity || strings.Contains(body, "nothing to add") { // it is not declared
			t.Error(status, body)
		}
		news, err := http.Get("http://" + addr + "/news") // who listens holds nobody up
		if err != nil {
			t.Fatal(err)
		}
		defer news.Body.Close()
		end()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if made.Load() != 1 {
			t.Errorf("%d handlers were made", made.Load())
		}
	}
}

// alone gives the arguments of a node in a folder of its own.
func alone(t *testing.T, more ...string) []string {
	dir := t.TempDir()
	cookie := filepath.Join(dir, "cookie")
	if err := os.WriteFile(cookie, []byte("a-secret-of-this-test"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(free(t))
	return append([]string{"-data", dir, "-epmd", port, "-cookie-file", cookie}, more...)
}

// A start that fails leaves nothing behind: signals are the program's again.
func TestStartThatFails(t *testing.T) {
	broken := errors.New("no licence")
	err := Run(t.Context(), "failing", alone(t), Start(func(context.Context, *Service) error { return broken }))
	if !errors.Is(err, broken) {
		t.Error(err)
	}
	stacks := ""
	for until := time.Now().Add(10 * time.Second); time.Now().Before(until); <-time.After(10 * time.Millisecond) {
		all := make([]byte, 4<<20)
		stacks = string(all[:runtime.Stack(all, true)])
		if !strings.Contains(stacks, "(*Service).life") {
			return
		}
	}
	t.Errorf("somebody waits for signals still:\n%s", stacks)
}

// A collector may outlive the service, and must not keep reporting its last statistics.
func TestStatsAreWithdrawnOnStop(t *testing.T) {
	stop := errors.New("stop")
	var node *banyan.Node
	err := Run(t.Context(), "stopping", alone(t), Start(func(_ context.Context, s *Service) error {
		node = s.Node
		if servicehook.StatsOf(node) == nil {
			t.Error("a running service has no statistics")
		}
		return stop
	}))
	if !errors.Is(err, stop) {
		t.Fatal(err)
	}
	if servicehook.StatsOf(node) != nil {
		t.Error("a stopped service still has statistics")
	}
}

// A node's own processes begin when the database is there, and before placed ones. If they give up the service ends.
func TestBefore(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	broken, placed := errors.New("out of paper"), make(chan struct{})
	own := false
	err := Run(t.Context(), "planted", alone(t),
		Before(func(ctx context.Context, s *Service) (Running, error) {
			if _, err := db.NewTable[string, int](ctx, s.DB, "prints"); err != nil {
				return nil, err
			}
			return app.Start(ctx, s.Node, supervisor.New("printers", supervisor.OneForOne, supervisor.Intensity(0, time.Second),
				supervisor.Process("printer", func(self *banyan.Self) error {
					own = true
					select {
					case <-placed:
						return broken
					case <-self.Context().Done():
						return nil
					}
				})))
		}),
		place.Singleton("only", func(context.Context, *banyan.Self) (*cart, error) {
			if !own {
				t.Error("the placed process is the first")
			}
			close(placed)
			return &cart{}, nil
		}, place.Unsaved()))
	if err == nil || !strings.Contains(err.Error(), `"printers" ended`) {
		t.Error(err)
	}
}

// The program says which signals end the service, and what else its node is told.
func TestSignalsWith(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a process cannot send itself signals there")
	}
	err := Run(t.Context(), "told", alone(t, "-drain", "0"), Signals(syscall.SIGHUP), With(banyan.WithMaxProcesses(12_345)),
		Start(func(_ context.Context, s *Service) error {
			if n := s.Node.MaxProcesses(); n != 12_345 {
				t.Errorf("it may have %d processes", n)
			}
			self, err := os.FindProcess(os.Getpid())
			if err != nil {
				return err
			}
			return self.Signal(syscall.SIGHUP)
		}))
	if err != nil {
		t.Error(err)
	}
}

// What somebody else has already is an error that names the setting to change.
func TestStartInUse(t *testing.T) {
	needs.Time(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	routes := HTTP(func(*Service) http.Handler { return http.NotFoundHandler() })
	for _, c := range []struct{ args, want string }{
		{"-http " + l.Addr().String(), "set a different -http"},
		{"-observer " + l.Addr().String(), "set a different -observer"},
		{"-gossip " + l.Addr().String(), "set a different -gossip"},
		{"-data " + file, "-data needs a writable directory"},
		{"-admin " + l.Addr().String(), "set a different -admin"},
		{"-port " + portOf(l.Addr().String()), "set a different -port"},
		{"-admin-auth " + file, "no users"},
	} {
		if err := Run(t.Context(), "second", append(alone(t, "-http", free(t)), strings.Fields(c.args)...), routes); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.args, err)
		}
	}
	args := alone(t)
	err = Run(t.Context(), "twice", args, Start(func(context.Context, *Service) error {
		return Run(t.Context(), "twice", args)
	}))
	if err == nil || !strings.Contains(err.Error(), "set a different -node") {
		t.Error(err)
	}
}

// A service that is told to end while it waits for others ends at once, and nothing is wrong.
func TestToldToEndWhileItStarts(t *testing.T) {
	needs.Time(t)
	ctx, end := context.WithCancel(t.Context())
	time.AfterFunc(time.Second, end)
	began := time.Now()
	if err := Run(ctx, "early", alone(t, "-node", "a@127.0.0.1", "-nodes", "a@127.0.0.1,b@127.0.0.1")); err != nil {
		t.Error(err)
	}
	if ctx.Err() == nil {
		t.Errorf("it has ended by itself after %v", time.Since(began))
	}
}

// Who reads an answer knows whether to ask again.
func TestAnswer(t *testing.T) {
	for _, c := range []struct {
		value  any
		err    error
		status int
		body   string
	}{
		{1, nil, http.StatusOK, "1"},
		{nil, errors.New("sold out"), http.StatusUnprocessableEntity, `{"error":"the request failed","maybe":true}`},
		{nil, outcome.ErrStarting, http.StatusServiceUnavailable, `"maybe":false`},
		{nil, context.DeadlineExceeded, http.StatusServiceUnavailable, `"maybe":true`},
		{nil, fmt.Errorf("stock: %w", db.ErrNoQuorum), http.StatusServiceUnavailable, `"maybe":true`},
		{nil, fmt.Errorf("x: %w", banyan.ErrReplyLost), http.StatusInternalServerError, `"maybe":true`},
		{nil, fmt.Errorf("x: %w: %w", banyan.ErrNotRegistered, banyan.ErrNotDelivered), http.StatusInternalServerError, `"maybe":false`},
		{math.NaN(), nil, http.StatusInternalServerError, outcome.InternalError},
	} {
		w := httptest.NewRecorder()
		Answer(w, c.value, c.err)
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.body) {
			t.Errorf("%v, %v: %d %s", c.value, c.err, w.Code, w.Body)
		}
	}
}

type job struct{ Pages int } // not registered

type printer struct{ Queue []any }

// An entity whose state cannot be saved is a mistake in the program: who repeats the request gets no further.
func TestStateThatCannotBeSaved(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	printers := place.Entities("printer", func(context.Context, *banyan.Self) (*printer, error) {
		return &printer{[]any{job{}}}, nil
	}, place.Saved(), place.Shards(4))
	done := errors.New("done")
	err := Run(t.Context(), "unsaved", alone(t), printers, Start(func(ctx context.Context, _ *Service) error {
		_, err := banyan.Call(ctx, printers.Of("hall"), count{})
		if o := outcome.Of(err); o.Status != http.StatusInternalServerError || o.Maybe || !strings.Contains(err.Error(), "banyan.RegisterType[service.job]") {
			t.Errorf("%+v: %v", o, err)
		}
		return done
	}))
	if !errors.Is(err, done) {
		t.Error(err)
	}
}

type count struct{}

func (count) Call(p *printer, _ *banyan.Self) (int, error) { return len(p.Queue), nil }

// A node with another cookie says which setting is wrong.
func TestWrongCookie(t *testing.T) {
	t.Parallel()
	meet, own := t.TempDir(), "the cookie of the second"
	args := alone(t, "-node", "a@127.0.0.1", "-meet", meet)
	other := filepath.Join(meet, "..", "other")
	if err := os.WriteFile(other, []byte(own), 0o600); err != nil {
		t.Fatal(err)
	}
	done := errors.New("done")
	err := Run(t.Context(), "secret", args, Start(func(ctx context.Context, _ *Service) error {
		err := Run(ctx, "secret", append(args, "-node", "b@127.0.0.1", "-data", t.TempDir(), "-cookie-file", other))
		if err == nil || !strings.Contains(err.Error(), "-cookie-file") {
			t.Error(err)
		}
		return done
	}))
	if !errors.Is(err, done) {
		t.Error(err)
	}
}

// A node that has only the second cookie gets a link.
func TestOtherCookie(t *testing.T) {
	t.Parallel()
	other := filepath.Join(t.TempDir(), "other")
	if err := os.WriteFile(other, []byte("the-next-secret-of-this-test"), 0o600); err != nil {
		t.Fatal(err)
	}
	args := alone(t, "-node", "a@127.0.0.1", "-other-cookie-file", other)
	port, _ := strconv.Atoi(args[slices.Index(args, "-epmd")+1])
	done := errors.New("done")
	err := Run(t.Context(), "secret", args, Start(func(ctx context.Context, _ *Service) error {
		links := dist.New(dist.Config{CookieFile: other, Names: &dist.EPMD{Port: port}})
		n, err := banyan.Start("b@127.0.0.1", banyan.WithTransport(links))
		if err != nil {
			return err
		}
		return cmp.Or(n.Connect(ctx, "a@127.0.0.1"), n.Stop(ctx), done)
	}))
	if !errors.Is(err, done) {
		t.Error(err)
	}
}

// A flag counts more than a variable; what cannot be read is an error that names its source.
func TestConfig(t *testing.T) {
	env := map[string]string{"BANYAN_HTTP": "127.0.0.1:1", "BANYAN_NODES": "a@10.0.0.1,b@10.0.0.2", "BANYAN_NODE": "a@10.0.0.1"}
	lookup := func(name string) (string, bool) { v, ok := env[name]; return v, ok }
	c := newConfig("shop", nil, io.Discard)
	if err := c.read([]string{"-http", "127.0.0.1:2"}, lookup); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	c.show(&out)
	for _, want := range []string{`"127.0.0.1:2"`, "-http\n", "BANYAN_NODES\n", "default\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %s in\n%s", want, out.String())
		}
	}
	if s := c.seeds(); len(s) != 1 || s[0] != "10.0.0.2:7946" {
		t.Error(s)
	}
	for _, bad := range []struct {
		args []string
		env  map[string]string
		want string
	}{
		{[]string{"-htp", "x"}, nil, "-htp"},
		{[]string{"start"}, nil, `unexpected argument "start"`},
		{nil, map[string]string{"BANYAN_DRAIN": "soon"}, `BANYAN_DRAIN="soon"`},
		{nil, map[string]string{"BANYAN_DRAIN": "25"}, "want a time, like 25s"},
		{[]string{"-drain", "-1s"}, nil, "use 0 or more"},
		{[]string{"-epmd", "one"}, nil, "want a whole number"},
		{[]string{"-http", "8080"}, nil, "or :8080 for all interfaces"},
		{[]string{"-observer", "localhost"}, nil, `invalid -observer "localhost"`},
		{[]string{"-http", "127.0.0.1:99999"}, nil, `invalid -http "127.0.0.1:99999"`},
		{[]string{"-gossip", "7946"}, nil, `invalid -gossip "7946"`},
		{[]string{"-epmd", "99999"}, nil, "invalid -epmd 99999"},
		{[]string{"-port", "70000"}, nil, "invalid -port"},
		{nil, map[string]string{"BANYAN_PORT": "http"}, "want a whole number"},
		{[]string{"-advertise", "0.0.0.0"}, nil, "invalid -advertise"},
		{[]string{"-advertise", "$(POD_IP)"}, nil, "invalid -advertise"},
		{[]string{"-log-format", "xml"}, nil, "use text or json"},
		{[]string{"-log-level", "loud"}, nil, "use debug, info"},
		{[]string{"-role", strings.Repeat("a,", 17)}, nil, "more than 16"},
		{[]string{"-http-max-body", "1MB"}, nil, "want a whole number"},
		{[]string{"-backup-every", "1h"}, nil, "no effect without -backup-dir"},
		{[]string{"-backup-dir", "b", "-backup-keep", "0"}, nil, "use 1 or more"},
		{[]string{"-node", "shop"}, nil, `invalid node name "shop"`},
		{[]string{"-nodes", "a@10.0.0.1"}, nil, "set -node to one of its names"},
	} {
		env = bad.env
		err := newConfig("shop", nil, io.Discard).read(bad.args, lookup)
		if err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("%v %v: %v", bad.args, bad.env, err)
		}
	}
	env = map[string]string{"BANYAN_PORT": "tcp://10.96.0.7:80"} // from a Kubernetes Service named banyan
	if err := newConfig("shop", nil, io.Discard).read(nil, lookup); err != nil {
		t.Error(err)
	}
	env = nil
	if err := newConfig("shop", []banyan.Atom{"a@10.0.0.1"}, io.Discard).read(nil, lookup); err == nil || !strings.Contains(err.Error(), "set -node to one of its names") {
		t.Errorf("the program names the nodes, and nobody says which one this is: %v", err)
	}
	if got := status(fmt.Errorf("x: %w", errUsage), io.Discard); got != 2 {
		t.Error(got)
	}
}
