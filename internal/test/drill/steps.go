// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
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

// manual is the text of docs/operations.md.
type manual string

// commands returns the first block of commands under a heading.
func (m manual) commands(heading string) string {
	_, section, _ := strings.Cut(string(m), "\n### "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	_, block, ok := strings.Cut(section, "```sh\n")
	if !ok {
		log.Fatalf("the manual has no commands under %q", heading)
	}
	block, _, _ = strings.Cut(block, "```")
	return block
}

// firewall returns nftables rules that open the ports in the manual's table.
func (m manual) firewall() string {
	rules := "iif lo accept; ct state established,related accept;"
	for _, row := range regexp.MustCompile(`(?m)^\| (\d+) \| (TCP|TCP, UDP) \|`).FindAllStringSubmatch(string(m), -1) {
		for protocol := range strings.SplitSeq(strings.ToLower(row[2]), ", ") {
			rules += fmt.Sprintf(" %s dport %s accept;", protocol, row[1])
		}
	}
	return "table inet pod { chain input { type filter hook input priority 0; policy drop; " + rules + " }; }"
}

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
	o.load = soak.Start(context.Background(), workload.CartsPace, func(int) error {
		if o.carts.Len() == 0 && len(writer.URLs()) == 0 {
			return nil // the cluster has not started yet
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
	log.Printf("%-26s %6v %v", name, took, r)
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

// loseMachine kills the two of four pods that share a machine, and checks that every group keeps a quorum.
func (o *operator) loseMachine() {
	machine := o.kubelet.pod("shop-3").Spec.NodeName
	lost := o.kubelet.podsOn(machine)
	check(unless(len(lost) == 2, "shop-3 does not share its machine with one other pod"))
	survivor := "shop-0"
	if o.kubelet.pod(survivor).Spec.NodeName == machine {
		survivor = "shop-1"
	}
	for _, p := range lost {
		p.hold(true)
	}
	o.awaitMetric(survivor, "banyan_db_nodes_absent 2")
	o.awaitOutput("kubectl exec "+survivor+" -- banyan db status", "can take no more node failures")
	o.awaitReady(2)
	o.awaitWrites(200)
	for _, p := range lost {
		p.hold(false)
	}
	o.awaitReady(4)
}

func drill(work string) {
	m := manual(must(os.ReadFile("docs/operations.md")))
	api := startControlPlane(work)
	k := startKubelet(work, api, m.firewall())
	o := &operator{work: work, manual: m, kubelet: k}
	o.startLoad()

	o.planned("Start a cluster")
	for _, name := range []string{"shop-0", "shop-1", "shop-2"} {
		text := string(must(os.ReadFile(k.logFile(name))))
		lines := strings.Count(text, `"level":"INFO"`)
		log.Printf("%s has logged %d INFO lines and %d others", name, lines, strings.Count(text, "\n")-lines)
		check(unless(lines <= 5, text))
	}
	o.step("Grow to four nodes", true, func() {
		o.run("kubectl scale statefulset/shop --replicas=4")
		o.awaitReady(4)
		o.awaitOutput("kubectl exec shop-0 -- banyan db status", "can take 1 more node failure")
		<-time.After(10 * time.Second) // a leader that gives up its vote does so after the new pod is ready
	})
	o.step("Lose a machine", false, o.loseMachine)
	o.planned("Grow to five nodes")
	o.step("Apply the manifest again", true, func() {
		o.run(`kubectl apply -f deploy/kubernetes.yaml
			test "$(kubectl get statefulset/shop -o jsonpath='{.spec.replicas}')" = 5`)
	})
	o.planned("Roll out a new version")
	o.step("Recover from a crash", false, func() {
		k.pod("shop-0").hold(true)
		o.awaitReady(4)
		o.awaitMetric("shop-1", "banyan_db_nodes_absent 1")
		o.run("kubectl rollout restart statefulset/shop")
		<-time.After(10 * time.Second)
		check(unless(len(k.endpoints()) == 4, "the rollout has taken a second pod"))
		k.pod("shop-0").hold(false)
		o.follow("Recover from a crash")
	})
	o.step("Free a full disk", true, func() {
		filler := filepath.Join(k.pod("shop-2").volume, "filler")
		o.run(fmt.Sprintf("cat /dev/zero >%q || true", filler))
		o.awaitReady(4)
		o.awaitMetric("shop-2", `banyan_entity_shards{kind="cart"} 0`)
		o.follow("Free a full disk")
		check(os.Remove(filler))
		o.awaitReady(5)
	})
	o.planned("Replace a disk")
	o.planned("Shrink to three nodes")
	o.awaitMetric("shop-0", "banyan_db_nodes_absent 0")
	backedUp := o.carts.Snapshot()
	o.planned("Back up")

	o.load.Stop()
	o.follow("Restore")
	o.awaitReady(3)
	check(backedUp.Audit(context.Background(), o.reader))
	log.Printf("%-26s writes=%d", "Restore", backedUp.Len())
	check(k.failure())
}
