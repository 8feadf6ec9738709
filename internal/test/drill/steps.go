// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/test/soak/workload"
)

// correctWrongImage starts the cluster with an image that cannot be pulled, and follows the advice in the log of the
// one pod that the correction replaces.
func (o *operator) correctWrongImage() {
	first, _, _ := strings.Cut(o.manual.commands("Start a cluster"), "kubectl rollout status")
	o.run(`sed -i s/shop:latest/shop:mistyped/ deploy/kubernetes.yaml
		` + first + `
		kubectl wait pod/shop-2 --for=create
		sed -i s/shop:mistyped/shop:latest/ deploy/kubernetes.yaml
		kubectl apply -f deploy/kubernetes.yaml`)
	const remedy = "kubectl delete pod -l app=shop"
	o.awaitLog("shop-2", remedy)
	o.run(remedy + " --wait=false") // kubectl can mistake a new pod for the deleted one: kubernetes#135562
	o.awaitReady(3)
}

// deleteService removes everything but the rollout policy, so that the next start is a first one.
func (o *operator) deleteService() {
	o.load.Stop()
	o.run(`kubectl delete -f deploy/kubernetes.yaml
		kubectl delete persistentvolumeclaim -l app=shop
		kubectl delete secret shop
		mkdir ../logs/first; mv ../logs/shop-* ../logs/first`)
	o.kubelet.forgetRecords()
	o.carts.RollBack(new(workload.Carts))
}

// drain drains a machine of a cluster with five pods, and checks that no machine has a majority of them afterwards.
func (o *operator) drain(machine string) {
	o.run("MACHINE=" + machine + "\n" + o.manual.commands("Drain a machine"))
	o.awaitReady(5)
	for _, name := range workers {
		check(unless(len(o.kubelet.podsOn(name)) <= 2, name+" has a majority of the pods"))
	}
}

// damageFile truncates the manifests of a node's stores, and clears the alarm that remains after the repair.
func (o *operator) damageFile() {
	p := o.kubelet.pod("shop-2")
	p.hold(true)
	o.awaitReady(4)
	shell(p.volume, "truncate --no-create --size 10 */*/MANIFEST-*")
	p.hold(false)
	o.awaitReady(5)
	o.applyRemedy("replica damaged", "banyan db compact")
	shell(p.volume, "! ls */damaged")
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
	m := manual(must(os.ReadFile("docs/deployment.md"))) + manual(must(os.ReadFile("docs/operations.md")))
	api := startControlPlane(work)
	startMachines(api)
	k := startKubelet(work, api, m.firewall())
	o := &operator{work: work, manual: m, kubelet: k}
	o.startLoad()

	o.step("Correct a wrong image", true, o.correctWrongImage)
	o.deleteService()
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
	o.run("sed -i s/shop:latest/shop:v2/ deploy/kubernetes.yaml")
	o.planned("Roll out a new version")
	for _, machine := range workers {
		o.step("Drain "+machine, true, func() { o.drain(machine) })
	}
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
	o.step("Repair a damaged file", false, o.damageFile)
	o.planned("Shrink to three nodes")
	o.awaitMetric("shop-0", "banyan_db_nodes_absent 0")

	startBucket(work)
	o.planned("Back up to a bucket")
	o.restoreToTime()

	backedUp := o.carts.Snapshot()
	o.planned("Back up to a file")
	o.restore("Restore from a file", m.commands("Restore from a file"), backedUp)
	o.step("Resume after a restore", true, o.resume)
}
