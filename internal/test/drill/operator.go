// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/test/soak"
	"github.com/banyan-go/banyan/internal/test/soak/workload"
)

// execShim stands in for the kubelet's part of "kubectl exec".
const execShim = `kubectl() {
  if [ "$1" != exec ]; then timeout 300 kubectl "$@"; return; fi
  shift; if [ "$1" = -i ]; then shift; else local closed=1; fi
  local pod=$1; shift 2
  if [ "${closed-}" ]; then "../exec/$pod" "$@" </dev/null; else "../exec/$pod" "$@"; fi
}
`

type operator struct {
	work    string
	manual  manual
	kubelet *kubelet
	carts   workload.Carts
	load    *soak.Load
	reader  *soak.Client
}

// startLoad adds items to carts through the ready pods, and never retries.
func (o *operator) startLoad() {
	// On a reused connection, net/http would resend a request that has an idempotency key.
	direct := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	writer := &soak.Client{HTTP: direct, URLs: o.kubelet.endpoints}
	o.reader = &soak.Client{HTTP: direct, URLs: o.kubelet.endpoints, RetryFor: 3 * time.Minute}
	before := o.carts.Len()
	o.load = soak.Start(context.Background(), workload.CartsPace, func(int) error {
		if o.carts.Len() == before { // the cluster may still be starting
			await("a ready pod", func() error { return unless(len(writer.URLs()) > 0, "there is none") })
		}
		return o.carts.Operate(context.Background(), writer)
	})
}

// awaitWrites waits until n more writes have been acknowledged.
func (o *operator) awaitWrites(n int) {
	goal := o.carts.Len() + n
	await("writes", func() error { return unless(o.carts.Len() >= goal, "too few were acknowledged") })
}

func (o *operator) run(script string) string {
	return shell(filepath.Join(o.work, "shop"), execShim+script)
}

func (o *operator) follow(heading string) { o.run(o.manual.commands(heading)) }

// step runs do under load. It then checks that every acknowledged write is there, and that a planned step has failed
// no request.
func (o *operator) step(name string, planned bool, do func()) {
	began := o.load.Elapsed()
	do()
	took := (o.load.Elapsed() - began).Round(time.Second)
	<-time.After(2 * time.Second)
	o.awaitWrites(1) // so that requests that hang are reported with their errors
	r := o.load.Since(began)
	log.Printf("%-26s %6v %v acknowledged=%d", name, took, r, o.carts.Len())
	check(o.carts.Audit(context.Background(), o.reader))
	if planned {
		check(r.Err)
	}
	check(o.kubelet.failure())
}

func (o *operator) planned(heading string) { o.step(heading, true, func() { o.follow(heading) }) }

func (o *operator) awaitReady(pods int) {
	await("ready pods", func() error { return unless(len(o.kubelet.endpoints()) == pods, "another number is ready") })
}

func (o *operator) awaitMetric(pod, line string) {
	await(line, func() error {
		body := o.reader.Send(context.Background(), o.kubelet.pod(pod).metricsURL(), "GET", "").Body
		return unless(strings.Contains(body, "\n"+line+"\n"), "no such line")
	})
}

func (o *operator) awaitOutput(command, text string) {
	await(text, func() error {
		out := o.run(command + " || true")
		return unless(strings.Contains(out, text), out)
	})
}

// awaitLog waits until a pod has logged a text.
func (o *operator) awaitLog(pod, text string) {
	await(text, func() error {
		data, _ := os.ReadFile(o.kubelet.logFile(pod)) // it appears when the container starts
		return unless(strings.Contains(string(data), text), "not in the log of "+pod)
	})
}

// alarms returns the output of "banyan alarms" for all nodes.
func (o *operator) alarms() string {
	return o.run("kubectl exec shop-0 -- banyan alarms -o wide || true")
}

// applyRemedy waits for an alarm, runs the part of its text that matches pattern in a pod, and waits until the alarm
// has cleared.
func (o *operator) applyRemedy(alarm, pattern string) {
	var command string
	await(alarm, func() error {
		text := o.alarms()
		command = regexp.MustCompile(pattern).FindString(text)
		return unless(command != "" && strings.Contains(text, alarm), text)
	})
	o.run("kubectl exec shop-0 -- " + command)
	await("the end of "+alarm, func() error {
		text := o.alarms()
		return unless(!strings.Contains(text, alarm), text)
	})
}
