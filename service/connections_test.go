// SPDX-License-Identifier: Apache-2.0

package service_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/sysmon"
)

func TestConnectionsAreLimited(t *testing.T) {
	group := harness.New(t)
	harness.SetHome(t, group.Dir)
	address := func() string { return fmt.Sprint("127.0.0.1:", group.Port()) }
	web, tcp, admin := address(), address(), address()
	args := []string{"-data", t.TempDir(), "-http", web, "-tcp", tcp, "-admin", admin, "-epmd", fmt.Sprint(group.Port()),
		"-max-connections", "2"}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	hold := func(ctx context.Context, conn net.Conn) {
		draining, cancel := service.UntilDrain(ctx)
		defer cancel()
		context.AfterFunc(draining, func() { conn.Close() })
		if _, isTCP := conn.(*net.TCPConn); isTCP {
			fmt.Fprintln(conn, "hello")
		}
		_, _ = io.Copy(io.Discard, conn)
	}
	started, stopped := make(chan *service.Service, 1), make(chan error, 1)
	routes := func(s *service.Service) http.Handler {
		started <- s
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			hold(r.Context(), conn)
		})
	}
	go func() { stopped <- service.Run(ctx, "limited", args, service.TCP(hold), service.HTTP(routes)) }()

	// greet returns the first word of the answer.
	greet := func(address string) (conn net.Conn, word string) {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: chat\r\n\r\n")
			_, _ = fmt.Fscan(conn, &word) // it may have been refused
		}
		return conn, word
	}
	connect := func(address string) (conn net.Conn) {
		harness.Check(t, group.Await(ctx, address, func(context.Context) error {
			var word string
			conn, word = greet(address)
			if word != "hello" {
				return errors.New("refused")
			}
			return nil
		}))
		return conn
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	expect := func(url string, want int) {
		t.Helper()
		harness.Check(t, group.Await(ctx, url, func(context.Context) error {
			response, err := client.Get("http://" + url)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != want {
				return errors.New(response.Status)
			}
			return nil
		}))
	}

	device, socket := connect(tcp), connect(web)
	if _, word := greet(tcp); word != "" {
		t.Errorf("a TCP connection beyond the limit got %q", word)
	}
	for range 100 { // more than the surplus
		idle, err := net.Dial("tcp", web)
		harness.Check(t, err)
		defer idle.Close()
	}
	expect(web+"/", http.StatusServiceUnavailable)
	expect(web+"/health/ready", http.StatusOK)
	expect(admin+"/metrics", http.StatusOK)
	monitor := sysmon.Of((<-started).Node)
	harness.Check(t, group.Await(ctx, "the alarm", func(context.Context) error {
		greet(tcp)
		namesLimit := func(a sysmon.Alarm) bool {
			return strings.Contains(a.Text, "limit of 2, which is set by -max-connections")
		}
		if alarms := monitor.Alarms(); !slices.ContainsFunc(alarms, namesLimit) {
			return fmt.Errorf("the alarms are %v", alarms)
		}
		return nil
	}))

	device.Close()
	socket.Close()
	connect(web)
	connect(tcp)
	if _, word := greet(tcp); word != "" {
		t.Errorf("after two others have taken their places, a TCP connection got %q", word)
	}
	stop()
	harness.Check(t, <-stopped)
}
