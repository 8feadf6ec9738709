// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

// logBuffer collects the log of a node.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// testNode is a service with carts, as the generated one.
type testNode struct {
	*Service
	log   logBuffer
	carts *place.Kind[*cart]
	stop  func() error
	ready func()
}

// startNode returns at once; call ready. The node is stopped with the test.
func startNode(t *testing.T, p parts, args ...string) *testNode {
	t.Helper()
	n := &testNode{carts: place.Entities("cart", newCart, place.Transactional(), place.Shards(4))}
	c := newConfig("shop", nil, &n.log)
	if err := c.read(append(args, "-log-format", "json"), func(string) (string, bool) { return "", false }); err != nil {
		t.Fatal(err)
	}
	running, exited := make(chan *Service, 1), make(chan error, 1)
	p.running, p.placed = running, []place.Placed{n.carts}
	p.http = func(*Service) http.Handler {
		mux := http.NewServeMux()
		mux.Handle("/cart/{user}", Handle(func(r *http.Request) (int, error) {
			return banyan.Call(r.Context(), n.carts.Of(r.PathValue("user")), addItem{1})
		}))
		mux.Handle("/echo", Handle(func(r *http.Request) ([]byte, error) { return io.ReadAll(r.Body) }))
		return mux
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() { exited <- p.run(ctx, "shop", c) }()
	n.stop = sync.OnceValue(func() error { cancel(); return <-exited })
	t.Cleanup(func() { _ = n.stop() })
	n.ready = func() {
		t.Helper()
		select {
		case n.Service = <-running:
		case err := <-exited:
			exited <- err
			t.Fatal(err)
		}
		eventually(t, func() error { return n.Ready(t.Context()) })
	}
	return n
}

func eventually(t *testing.T, check func() error) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		if err := check(); err == nil {
			return
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

func writeFile(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// Three nodes find each other's ports by gossip, and say little while they start.
func TestClusterWithoutPortMapper(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	dir, cookie := t.TempDir(), writeFile(t, "a-secret-of-this-test")
	var nodes []*testNode
	var ports []string
	for _, name := range []string{"a", "b", "c"} {
		ports = append(ports, portOf(free(t)))
		nodes = append(nodes, startNode(t, parts{}, "-node", name+"@127.0.0.1", "-nodes", "a@127.0.0.1,b@127.0.0.1,c@127.0.0.1",
			"-meet", filepath.Join(dir, "meet"), "-data", dir, "-cookie-file", cookie, "-http", free(t), "-drain", "0",
			"-port", ports[len(ports)-1], "-zone", "zone-"+name, "-role", "web, "+name, "-version", "v7"))
	}
	for _, n := range nodes {
		n.ready()
	}
	for i, n := range nodes {
		if total, err := banyan.Call(n.Node.Context(t.Context()), n.carts.Of("ann"), addItem{1}); total != i+1 {
			t.Errorf("call on %s: %d, %v", n.Node.Name(), total, err)
		}
		conn, err := net.Dial("tcp", "127.0.0.1:"+ports[i])
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	if b, _ := nodes[0].Cluster.Member("b@127.0.0.1"); b.Zone != "zone-b" || b.Version != "v7" || !slices.Equal(b.Roles, []string{"web", "b"}) {
		t.Errorf("a sees b as %+v", b)
	}
	for _, n := range nodes {
		log := n.log.String()
		for line := range strings.Lines(log) {
			var record struct{ Node banyan.Atom }
			if err := json.Unmarshal([]byte(line), &record); err != nil || record.Node != n.Node.Name() {
				t.Errorf("%s logged %s", n.Node.Name(), line)
			}
		}
		// A warning means that the machine was too slow for a healthy start.
		if strings.Count(log, `"level":"INFO"`) > 5 && !strings.Contains(log, `"level":"WARN"`) {
			t.Errorf("more than five lines:\n%s", log)
		}
	}
	var stops sync.WaitGroup
	for _, n := range nodes {
		stops.Go(func() { _ = n.stop() })
	}
	stops.Wait()
}

func TestDialFixedPort(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	cookie, port := writeFile(t, "a-secret-of-this-test"), portOf(free(t))
	host := "::1"
	if l, err := net.Listen("tcp", "[::1]:0"); err != nil {
		host = "127.0.0.1" // this machine has no IPv6
	} else {
		l.Close()
	}
	n := startNode(t, parts{}, "-node", "a@"+host, "-data", t.TempDir(), "-cookie-file", cookie, "-http", free(t), "-port", port)
	n.ready()
	number, _ := strconv.Atoi(port)
	c, err := Dial(t.Context(), DialOptions{Nodes: []string{"a@" + host}, CookieFile: cookie, Port: number})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if total, err := banyan.Call(c.Context(t.Context()), n.carts.Of("ann"), addItem{2}); total != 2 {
		t.Error(total, err)
	}
}

func TestAdminAddress(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	const viewer, inspector = "secret-of-the-viewer", "secret-of-the-inspector"
	public, admin, backups := free(t), free(t), t.TempDir()
	users := writeFile(t, "\ufeff# users\r\nprometheus viewer "+viewer+"\r\n\r\nann inspector "+inspector)
	n := startNode(t, parts{}, alone(t, "-http", public, "-admin", admin, "-admin-auth", users,
		"-backup-dir", backups, "-backup-every", "1s")...)
	n.ready()
	// Java's client offers an upgrade with each request, which must still count in the metrics.
	for user, upgrade := range map[string]string{"ann": "", "bob": "h2c"} {
		r, err := http.NewRequest("GET", "http://"+public+"/cart/"+user, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Upgrade", upgrade)
		response, err := http.DefaultClient.Do(r)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatal(response, err)
		}
		response.Body.Close()
	}
	eventually(t, func() error {
		if !strings.Contains(n.log.String(), "backup written") {
			return errors.New("no backup")
		}
		return nil
	})
	for _, c := range []struct {
		url, secret string
		status      int
		want        []string
	}{
		{admin + "/health/ready", "", 200, nil},
		{public + "/health/ready", "", 200, nil},
		{public + "/metrics", viewer, 404, nil},
		{admin + "/metrics", "", 401, nil},
		{admin + "/metrics", "a-wrong-secret-of-some-length", 401, nil},
		{admin + "/debug/pprof/heap", viewer, 403, nil},
		{admin + "/debug/pprof/goroutine?debug=1", inspector, 200, []string{"goroutine profile"}},
		{admin + "/debug/pprof/profile?seconds=0", inspector, 400, nil},
		{admin + "/latency", "", 403, nil},
		{admin + "/latency", viewer, 200, []string{"/cart/{user}", "service.addItem"}},
		{admin + "/metrics", viewer, 200, []string{
			`banyan_call_duration_seconds_count{kind="cart",message="service.addItem"} 2`,
			`banyan_commit_duration_seconds_count{kind="cart"}`,
			`banyan_entity_wakeup_duration_seconds_count{kind="cart"} 2`,
			`banyan_http_request_duration_seconds_count{route="/cart/{user}"} 2`,
			"\nbanyan_backup_age_seconds ", "\nbanyan_backup_interval_seconds 1\n", "\nbanyan_db_nodes_absent 0"}},
	} {
		r, err := http.NewRequest("GET", "http://"+c.url, nil)
		if err != nil {
			t.Fatal(err)
		}
		if c.secret != "" {
			r.Header.Set("Authorization", "Bearer "+c.secret)
		}
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if response.StatusCode != c.status {
			t.Errorf("%s with %q: status %d, want %d", c.url, c.secret, response.StatusCode, c.status)
		}
		for _, want := range c.want {
			if !bytes.Contains(body, []byte(want)) {
				t.Errorf("%s lacks %s", c.url, want)
			}
		}
	}
}

func TestParseUsersErrors(t *testing.T) {
	const secret = "0123456789abcdef"
	for text, want := range map[string]string{
		secret:                   "line 1: want a name",
		"\nann " + secret + " x": "line 2: invalid role",
		"ann viewer short":       "too short",
		"# nobody":               "no users",
		"ann viewer " + secret + "\nbob operator " + secret: "same secret",
	} {
		if _, err := parseUsers(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzParseUsers(f *testing.F) {
	f.Add("# users\nann operator 0123456789abcdef\n")
	f.Fuzz(func(t *testing.T, text string) {
		users, err := parseUsers(text)
		if (err == nil) != (len(users) > 0) {
			t.Errorf("%d users, error %v", len(users), err)
		}
		for _, u := range users {
			if u.Role == 0 || len(u.Secret) < minSecret {
				t.Errorf("accepted %+v", u)
			}
		}
	})
}

func TestStalledClientDoesNotSpoilShutdown(t *testing.T) {
	t.Parallel()
	addr := free(t)
	n := startNode(t, parts{}, alone(t, "-http", addr, "-http-stall-timeout", "1h", "-http-stop-timeout", "10ms")...)
	n.ready()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "POST /echo HTTP/1.1\r\nHost: shop\r\nContent-Length: 1000\r\n\r\nab"); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() error {
		if n.handlers.Load() == 0 {
			return errors.New("the request has not begun")
		}
		return nil
	})
	if err := n.stop(); err != nil {
		t.Error(err)
	}
}

func TestSystemdIsNotified(t *testing.T) {
	needs.Time(t)
	if runtime.GOOS != "linux" {
		t.Skip("systemd runs on Linux")
	}
	t.Parallel()
	name := "@banyan-test-" + portOf(free(t))
	socket, err := net.ListenPacket("unixgram", name)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	await := func(want string) {
		t.Helper()
		_ = socket.SetReadDeadline(time.Now().Add(time.Minute))
		for buf := make([]byte, 4096); ; {
			if n, _, err := socket.ReadFrom(buf); err != nil {
				t.Fatalf("no %s: %v", want, err)
			} else if slices.Contains(strings.Split(string(buf[:n]), "\n"), want) {
				return
			}
		}
	}
	addr := free(t)
	n := startNode(t, parts{systemd: notifier(name)}, alone(t, "-http", addr)...)
	await("READY=1")
	if status, body := get("http://" + addr + "/cart/ann"); status != http.StatusOK {
		t.Error(status, body)
	}
	if err := n.stop(); err != nil {
		t.Error(err)
	}
	await("STOPPING=1")
}

func TestOpen(t *testing.T) {
	needs.Time(t)
	t.Parallel()
	args := alone(t)
	for want := 1; want <= 2; want++ {
		carts := place.Entities("cart", newCart, place.Transactional(), place.Shards(4))
		start, cancel := context.WithCancel(t.Context())
		node, err := Open(start, "shop", args, carts)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		if total, err := banyan.Call(node.Context(t.Context()), carts.Of("ann"), addItem{1}); total != want {
			t.Errorf("got %d, %v, want %d", total, err, want)
		}
		if err := errors.Join(node.Close(), node.Close()); err != nil {
			t.Error(err)
		}
		<-node.Done()
	}
	if _, err := Open(t.Context(), "shop", []string{"-port", "-1"}); !errors.Is(err, errUsage) {
		t.Error(err)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Open(canceled, "shop", alone(t, "-node", "a@127.0.0.1", "-nodes", "a@127.0.0.1,b@127.0.0.1")); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestOnlyMainFailsIfItsDrainTimesOut(t *testing.T) {
	needs.Time(t)
	defer slog.SetDefault(slog.Default()) // Main replaces it
	defer log.SetOutput(log.Writer())
	dir, cookie := t.TempDir(), writeFile(t, "a-secret-of-this-test")
	start := func(name string, p parts) *testNode {
		return startNode(t, p, "-node", name+"@127.0.0.1", "-nodes", "a@127.0.0.1,b@127.0.0.1,c@127.0.0.1", "-data", dir,
			"-meet", filepath.Join(dir, "meet"), "-cookie-file", cookie, "-http", free(t), "-port", portOf(free(t)), "-drain", "1s")
	}
	nodes := []*testNode{start("a", parts{ownsProgram: true}), start("b", parts{}), start("c", parts{})}
	for _, n := range nodes {
		n.ready()
	}
	for i, want := range []error{errDrainTimedOut, nil} {
		n := nodes[i]
		n.Cluster.OnDrain(func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		if err := n.stop(); !errors.Is(err, want) {
			t.Errorf("node %d: got %v, want %v", i, err, want)
		}
	}
}
