// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/internal/httpserve"
)

// pipeListener accepts one connection in memory.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func TestHTTPLimits(t *testing.T) {
	limits := httpserve.Limits{MaxBody: 16 << 10, StallTimeout: 30 * time.Second}
	count := Handle(func(r *http.Request) (int64, error) { return io.Copy(io.Discard, r.Body) })
	mux := http.NewServeMux()
	mux.Handle("/count", count)
	mux.Handle("/upload", Unlimited(count))
	mux.HandleFunc("/ignore", func(w http.ResponseWriter, _ *http.Request) { Answer(w, 1, nil) })
	mux.HandleFunc("/busy", func(w http.ResponseWriter, r *http.Request) { <-time.After(time.Hour); count(w, r) })
	mux.HandleFunc("/late", func(w http.ResponseWriter, r *http.Request) {
		<-time.After(time.Hour)
		w.(http.Flusher).Flush()
		<-time.After(time.Hour)
		fmt.Fprint(w, "error: ", r.Context().Err())
	})
	mux.HandleFunc("/stream", func(w http.ResponseWriter, r *http.Request) {
		news := make(chan int)
		time.AfterFunc(time.Hour, func() { news <- 7; close(news) })
		Events(w, r, news)
	})
	for _, c := range []struct {
		name, path    string
		chunks, bytes int
		pause         time.Duration
		chunked       bool
		status        int
		body          string
	}{
		{"at the limit", "/count", 4, 4 << 10, 20 * time.Second, false, 200, "16384"},
		{"declared too large", "/count", 1, 16<<10 + 1, 0, false, 413, "exceeds 16384 bytes"},
		{"chunked too large", "/count", 17, 1 << 10, 0, true, 413, "exceeds"},
		{"stalled", "/count", 2, 10, time.Hour, false, 408, "did not arrive"},
		{"dripping", "/count", 100, 1, 10 * time.Second, false, 408, "did not arrive"},
		{"stalled and ignored", "/ignore", 2, 10, 1000 * time.Hour, false, 200, "1"},
		{"slow handler", "/busy", 2, 10, time.Second, false, 200, "20"},
		{"ignored by a slow handler", "/late", 1, 10 << 10, 0, false, 200, "error: <nil>"},
		{"unlimited", "/upload", 3, 32 << 10, time.Hour, true, 200, "98304"},
		{"stream after a body", "/stream", 1, 10, 0, false, 200, "data: 7"},
		{"stream", "/stream", 0, 0, 0, false, 200, "data: 7"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, conn := net.Pipe()
				defer client.Close()
				listener, server := make(pipeListener, 1), &http.Server{Handler: withLimits(mux, limits)}
				listener <- conn
				go server.Serve(listener)
				defer server.Close()
				go func() {
					length, chunk, end := fmt.Sprint("Content-Length: ", c.chunks*c.bytes), strings.Repeat("x", c.bytes), ""
					if c.chunked {
						length, chunk, end = "Transfer-Encoding: chunked", fmt.Sprintf("%x\r\n%s\r\n", c.bytes, chunk), "0\r\n\r\n"
					}
					fmt.Fprintf(client, "POST %s HTTP/1.1\r\nHost: shop\r\n%s\r\n\r\n", c.path, length)
					for range c.chunks {
						select {
						case <-time.After(c.pause):
							fmt.Fprint(client, chunk)
						case <-t.Context().Done():
							return
						}
					}
					if end != "" {
						fmt.Fprint(client, end)
					}
				}()
				_ = client.SetReadDeadline(time.Now().Add(10 * time.Hour))
				r, err := http.ReadResponse(bufio.NewReader(client), nil)
				if err != nil {
					t.Fatal(err)
				}
				if body, _ := io.ReadAll(r.Body); r.StatusCode != c.status || !strings.Contains(string(body), c.body) {
					t.Errorf("got %d %s, want %d %s", r.StatusCode, body, c.status, c.body)
				}
				client.Close()
				<-time.After(time.Second) // the server lingers before it closes a connection with unread data
			})
		})
	}
}

func TestClientThatDoesNotReadIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, conn := net.Pipe()
		defer client.Close()
		written := make(chan error)
		large := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, err := w.Write(make([]byte, 1<<20))
			written <- err
		})
		listener, server := make(pipeListener, 1), &http.Server{Handler: withLimits(large, httpserve.Limits{StallTimeout: time.Minute})}
		listener <- conn
		go server.Serve(listener)
		defer server.Close()
		fmt.Fprint(client, "GET / HTTP/1.1\r\nHost: shop\r\n\r\n")
		for range 8 { // a slow reader is served
			<-time.After(25 * time.Second)
			if _, err := io.ReadFull(client, make([]byte, httpserve.WriteQuantum)); err != nil {
				t.Fatal(err)
			}
		}
		if err := <-written; !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error(err)
		}
	})
}
