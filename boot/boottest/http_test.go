// SPDX-License-Identifier: Apache-2.0

package boottest_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/app"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/boot"
	"github.com/banyan-go/banyan/boot/boottest"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/internal/httpserve"
	"github.com/banyan-go/banyan/internal/nodelocal"
	"github.com/banyan-go/banyan/supervisor"
)

// shop serves a few routes on one node. canceled receives the path of a stream when its handler gives up.
func shop(t *testing.T, setup ...func(*banyan.Node)) (c *boottest.Sim, canceled chan string) {
	canceled = make(chan string, 10)
	mux := http.NewServeMux()
	mux.HandleFunc("/wait/{time}", func(w http.ResponseWriter, r *http.Request) {
		d, _ := time.ParseDuration(r.PathValue("time"))
		select {
		case <-time.After(d):
			fmt.Fprint(w, banyan.NodeOf(r.Context()).Name())
		case <-r.Context().Done():
			panic(http.ErrAbortHandler)
		}
	})
	mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
		canceled <- r.URL.Path
	})
	mux.HandleFunc("/socket", func(w http.ResponseWriter, r *http.Request) {
		conn, _, err := w.(http.Hijacker).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		_, _ = io.Copy(io.Discard, conn) // it ignores its context
		canceled <- r.URL.Path
	})
	mux.HandleFunc("/endless", func(w http.ResponseWriter, r *http.Request) {
		for chunk := bytes.Repeat([]byte("x"), 1<<16); ; {
			if _, err := w.Write(chunk); err != nil {
				canceled <- r.URL.Path
				return
			}
		}
	})
	count := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, err := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n, " ", err)
	})
	mux.Handle("/count", count)
	mux.Handle("/upload", boot.Unlimited(count))
	mux.HandleFunc("/deaf", func(w http.ResponseWriter, r *http.Request) { // it becomes a stream late
		<-time.After(2 * time.Second)
		w.Header().Set("Content-Type", "text/event-stream")
		for http.NewResponseController(w).Flush() == nil { // it ignores its context
			fmt.Fprint(w, ":\n\n")
			<-time.After(100 * time.Millisecond)
		}
	})
	return boottest.Cluster(t, func(self *banyan.Self) error {
		for _, f := range setup {
			f(self.Node())
		}
		return app.Run(self, self.Node(), supervisor.New("shop", supervisor.OneForOne, boot.HTTP(":80", mux, health.Options{})))
	}, banyantest.Nodes("a@sim")), canceled
}

// get sends a request after a delay. The result is the status and the body, or "failed".
func get(c *boottest.Sim, delay time.Duration, path string) <-chan string {
	client, result := c.Client("a@sim"), make(chan string, 1)
	time.AfterFunc(delay, func() {
		response, err := client.Get("http://shop" + path)
		if err != nil {
			result <- "failed"
			return
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil {
			result <- "failed"
			return
		}
		result <- fmt.Sprint(response.StatusCode, " ", strings.TrimSpace(string(body)))
	})
	return result
}

func expect(t *testing.T, result <-chan string, want string) {
	t.Helper()
	if got := <-result; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHTTPDrainFinishesRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, canceled := shop(t)
		expect(t, get(c, 0, "/health/ready"), "200 ready")
		slow, events := get(c, 0, "/wait/8s"), get(c, 0, "/events")
		ready, late := get(c, 3*time.Second, "/health/ready"), get(c, 3*time.Second, "/wait/1s")
		lateEvents := get(c, 3*time.Second, "/events")
		<-time.After(time.Second)
		if len(canceled) > 0 {
			t.Error("the stream was canceled before the drain")
		}
		c.Drain("a@sim")
		expect(t, slow, "200 a@sim")
		expect(t, late, "200 a@sim")
		expect(t, ready, "503 not ready\nnode is draining")
		expect(t, events, "200 ")
		expect(t, lateEvents, "200 ")
		c.Restart("a@sim")
		expect(t, get(c, 0, "/wait/2m"), "200 a@sim")
	})
}

func TestHTTPDrainIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, canceled := shop(t)
		stuck, socket := get(c, 0, "/wait/24h"), get(c, 0, "/socket")
		<-time.After(time.Second)
		c.Drain("a@sim") // it fails the test after 20 s
		if len(canceled) != 1 {
			t.Error("the handler of the socket is still running")
		}
		expect(t, stuck, "failed")
		expect(t, socket, "failed")
	})
}

func TestHTTPStopFinishesRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := shop(t)
		slow, events := get(c, 0, "/wait/3s"), get(c, 0, "/events")
		<-time.After(time.Second)
		if err := c.Node("a@sim").Stop(t.Context()); err != nil {
			t.Error(err)
		}
		expect(t, slow, "200 a@sim")
		expect(t, events, "200 ")
	})
}

func TestHTTPListensAgainAfterACrash(t *testing.T) {
	for _, reason := range []error{banyan.ErrKill, errors.New("injected")} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := shop(t)
			node, found := c.Node("a@sim"), 0
			for _, p := range slices.Collect(node.Processes) {
				if p.Kind == "*boot.httpServer" && banyan.SendExit(node.Context(t.Context()), p.PID, reason) == nil {
					found++
				}
			}
			if found != 1 {
				t.Fatalf("%d servers", found)
			}
			expect(t, get(c, 10*time.Second, "/wait/0s"), "200 a@sim")
		})
	}
}

func TestHTTPDropsAClientThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, canceled := shop(t)
		response, err := c.Client("a@sim").Get("http://shop/endless")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		<-time.After(time.Minute)
		if len(canceled) != 1 {
			t.Error("the handler is still writing")
		}
	})
}

func TestHTTPLimitsTheBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := shop(t)
		large := make([]byte, 32<<20+1)
		stalled, writer := io.Pipe()
		defer writer.Close()
		for _, test := range []struct {
			path string
			body io.Reader
			want string
		}{
			{"/count", bytes.NewReader(large), "0 http: request body too large"},
			{"/upload", bytes.NewReader(large), "33554433 <nil>"},
			{"/count", io.MultiReader(bytes.NewReader(large[:8<<10]), stalled), "did not arrive in time"},
		} {
			response, err := c.Client("a@sim").Post("http://shop"+test.path, "text/plain", test.body)
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(response.Body)
			err = errors.Join(err, response.Body.Close())
			if err != nil || !strings.Contains(string(got), test.want) {
				t.Errorf("%s: got %q, %v, want %q", test.path, got, err, test.want)
			}
		}
	})
}

func TestHTTPLimitsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const files = 8 // of which 6 are the reserve
		c, _ := shop(t, func(node *banyan.Node) { nodelocal.Set(node, httpserve.NewConnections(0, files)) })
		first, second := get(c, 0, "/wait/5s"), get(c, 0, "/wait/5s")
		expect(t, get(c, time.Second, "/wait/0s"), "503 the node has too many connections")
		expect(t, get(c, 0, "/health/ready"), "200 ready")
		expect(t, first, "200 a@sim")
		expect(t, second, "200 a@sim")
		expect(t, get(c, 3*time.Minute, "/wait/0s"), "200 a@sim") // the idle connections have closed
	})
}

func TestHTTPDrainDoesNotWaitForStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := shop(t)
		deaf, socket := get(c, 0, "/deaf"), get(c, 0, "/socket")
		<-time.After(time.Second)
		began := time.Now()
		c.Drain("a@sim")
		if d := time.Since(began); d >= 10*time.Second { // which is what a request would get
			t.Errorf("the drain and the stop took %v of virtual time", d)
		}
		expect(t, deaf, "failed")
		expect(t, socket, "failed")
	})
}

func TestClientWaitsForAProgramThatIsStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := boottest.Cluster(t, func(self *banyan.Self) error {
			<-time.After(3 * time.Second) // as a roster waits for its peers
			web := boot.HTTP(":80", http.NotFoundHandler(), health.Options{})
			return app.Run(self, self.Node(), supervisor.New("shop", supervisor.OneForOne, web))
		}, banyantest.Nodes("a@sim"))
		client := c.Client("a@sim")
		expectServed := func() {
			t.Helper()
			response, err := client.Get("http://shop/health/live")
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
		}
		expectRefused := func(url string) {
			t.Helper()
			began := time.Now()
			if _, err := client.Get(url); err == nil || time.Since(began) > time.Second {
				t.Errorf("GET %s after %v: %v", url, time.Since(began), err)
			}
		}
		expectServed()
		<-time.After(time.Minute)
		expectRefused("http://shop:81/")
		c.Kill("a@sim")
		expectRefused("http://shop/")
		c.Restart("a@sim")
		expectServed()
	})
}
