// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

// pod is one incarnation of a pod, with an address of its own.
type pod struct {
	podObject
	kubelet           *kubelet
	netns, ip, volume string
	terminate         func()
	terminating       chan struct{}
	kill              chan struct{}

	ready, withdrawn atomic.Bool
	held             atomic.Bool // its container is killed, and not restarted
}

func newPod(k *kubelet, object podObject, number int, volume string) *pod {
	p := &pod{podObject: object, kubelet: k, netns: fmt.Sprint("pod", number), ip: fmt.Sprint("10.77.0.", number),
		volume: volume, terminating: make(chan struct{}), kill: make(chan struct{}, 1)}
	p.terminate = sync.OnceFunc(func() {
		close(p.terminating)
		time.AfterFunc(endpointDelay, func() { p.withdrawn.Store(true) })
	})
	return p
}

func (p *pod) fqdn() string { return p.Metadata.Name + "." + p.Spec.Subdomain + "." + clusterDomain }

func (p *pod) url(portName string) string {
	for _, port := range p.Spec.Containers[0].Ports {
		if port.Name == portName {
			return fmt.Sprintf("http://%s:%d", p.ip, port.ContainerPort)
		}
	}
	panic("the manifest does not declare the port " + portName)
}

func (p *pod) metricsURL() string {
	return "http://" + p.ip + ":" + p.Metadata.Annotations["prometheus.io/port"] + p.Metadata.Annotations["prometheus.io/path"]
}

func (p *pod) hold(on bool) {
	p.held.Store(on)
	if on {
		p.kill <- struct{}{}
	}
}

// createSandbox makes the network and the files of the pod, and returns a program that runs its arguments in them.
func (p *pod) createSandbox() string {
	k, name, user := p.kubelet, p.Metadata.Name, p.Spec.SecurityContext
	secret := must(get[secretObject](k.api, "secrets/shop"))
	root := filepath.Join(k.work, "pods", p.netns)
	for file, text := range map[string]string{
		"secret/cookie":   string(secret.Data["cookie"]),
		"etc/hosts":       fmt.Sprintf("127.0.0.1 localhost\n%s %s %s\n", p.ip, p.fqdn(), name),
		"etc/resolv.conf": "search " + clusterDomain + " svc.cluster.local cluster.local\nnameserver " + gateway + "\noptions ndots:5\n",
	} {
		check(os.MkdirAll(filepath.Dir(filepath.Join(root, file)), 0o755))
		check(os.WriteFile(filepath.Join(root, file), []byte(text), 0o644))
	}
	shell(root, fmt.Sprintf(`ns=%s ip=%s volume=%q group=%d
		ip netns add $ns; ip link add $ns type veth peer name eth0 netns $ns; ip link set $ns master br0 up
		ip -n $ns addr add $ip/16 dev eth0; ip -n $ns link set eth0 up; ip -n $ns link set lo up
		ip netns exec $ns nft %q
		mkdir -p data tmp proc dev usr/local/bin; ln ../../image/* usr/local/bin; chmod 1777 tmp; mount -t proc none proc
		touch dev/null; mount --bind /dev/null dev/null
		chgrp $group secret/cookie; chmod 440 secret/cookie
		[ -d "$volume" ] || { mkdir -p "$volume"; mount -t tmpfs -o size=400m,gid=$group,mode=2770 none "$volume"; }
		mount --bind "$volume" data`, p.netns, p.ip, p.volume, user.FSGroup, k.firewall))

	enter := filepath.Join(k.work, "exec", name)
	script := fmt.Sprintf("#!/bin/sh\nexec env -i '%s' %s --net=/run/netns/%s --root='%s' --wd='%[4]s' -S %d -G %d \"$@\"\n",
		strings.Join(p.environment(), "' '"), must(exec.LookPath("nsenter")), p.netns, root, user.RunAsUser, user.RunAsGroup)
	syscall.ForkLock.RLock() // a child that inherits the open file would make it "text file busy"
	defer syscall.ForkLock.RUnlock()
	check(os.WriteFile(enter, []byte(script), 0o700))
	return enter
}

// environment returns the variables of the container. As in Kubernetes, a value can refer to an earlier one as $(NAME).
func (p *pod) environment() []string {
	env := append(imageEnv(p.kubelet.work), "PATH=/usr/local/bin", "KUBERNETES_SERVICE_HOST=10.96.0.1")
	var expansions []string
	set := func(name, value string) {
		env = append(env, name+"="+value)
		expansions = append(expansions, "$("+name+")", value)
	}
	for _, source := range p.Spec.Containers[0].EnvFrom {
		secret, _ := get[secretObject](p.kubelet.api, "secrets/"+source.SecretRef.Name) // it is optional
		for name, value := range secret.Data {
			set(name, string(value))
		}
	}
	fields := map[string]string{"metadata.name": p.Metadata.Name, "spec.nodeName": p.Spec.NodeName, "status.podIP": p.ip}
	for _, v := range p.Spec.Containers[0].Env {
		set(v.Name, strings.NewReplacer(expansions...).Replace(v.Value)+fields[v.ValueFrom.FieldRef.FieldPath])
	}
	return env
}

// images are the names under which the one image can be pulled. A pod with any other stays pending.
var images = []string{"shop:latest", "shop:v2"}

// run restarts the container until the pod is deleted.
func (p *pod) run() {
	enter, k := p.createSandbox(), p.kubelet
	for deleted := false; !deleted; {
		if !p.held.Load() && slices.Contains(images, p.Spec.Containers[0].Image) {
			p.runContainer(enter)
		}
		select {
		case <-p.terminating:
			deleted = true
		case <-time.After(time.Second):
		}
	}
	shell("", "ip link del "+p.netns)
	options := fmt.Sprintf(`{"gracePeriodSeconds":0,"preconditions":{"uid":%q}}`, p.Metadata.UID)
	must(k.api.do("DELETE", namespace+"pods/"+p.Metadata.Name, options))
}

func (p *pod) runContainer(enter string) {
	spec, over := p.Spec.Containers[0], make(chan struct{})
	shop := must(harness.Command{Args: []string{enter, "shop"}, LogFile: p.kubelet.logFile(p.Metadata.Name)}.Start())
	var probes sync.WaitGroup
	p.report(false)
	probes.Go(func() { p.probe(spec.ReadinessProbe, over, p.report) })
	probes.Go(func() {
		p.probe(spec.LivenessProbe, over, func(alive bool) {
			if !alive {
				p.kubelet.fail(fmt.Errorf("%s failed its liveness probe", p.Metadata.Name))
			}
		})
	})
	defer p.report(false)
	defer probes.Wait()
	defer close(over)
	select {
	case <-shop.Done():
		p.kubelet.fail(fmt.Errorf("%s has exited: %v", p.Metadata.Name, shop.State()))
	case <-p.kill:
		shop.Kill()
	case <-p.terminating:
		preStop := seconds(spec.Lifecycle.PreStop.Sleep.Seconds)
		<-time.After(preStop)
		if err := shop.Stop(syscall.SIGTERM, seconds(p.Spec.TerminationGracePeriodSeconds)-preStop); err != nil {
			p.kubelet.fail(fmt.Errorf("%s did not stop gracefully: %w", p.Metadata.Name, err))
		}
	}
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

// probe calls changed after a first success, and when the failures in a row reach the threshold.
func (p *pod) probe(spec probe, over <-chan struct{}, changed func(ok bool)) {
	client := &http.Client{Timeout: seconds(spec.TimeoutSeconds), Transport: &http.Transport{DisableKeepAlives: true}}
	for ok, failures := false, 0; ; {
		select {
		case <-over:
			return
		case <-time.After(seconds(spec.PeriodSeconds)):
		}
		if r, err := client.Get(p.url(spec.HTTPGet.Port) + spec.HTTPGet.Path); err == nil && r.Body.Close() == nil && r.StatusCode < 400 {
			failures = 0
			if !ok {
				ok = true
				changed(true)
			}
		} else {
			failures++
			if failures == spec.FailureThreshold {
				ok = false
				changed(false)
			}
		}
	}
}

func (p *pod) report(ready bool) {
	p.ready.Store(ready)
	status := map[bool]string{true: "True", false: "False"}[ready]
	patch := fmt.Sprintf(`{"status":{"phase":"Running","podIP":%q,"conditions":[{"type":"Ready","status":%q,"lastTransitionTime":%q}]}}`,
		p.ip, status, timestamp())
	must(p.kubelet.api.do("PATCH", namespace+"pods/"+p.Metadata.Name+"/status", patch))
}
