// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

const (
	clusterDomain = "default.svc.cluster.local"
	// dnsDelay is how long the record of a new pod is missing, or has the address of the one before.
	dnsDelay = 10 * time.Second
	// endpointDelay is how long the load balancer keeps sending to a pod that is terminating.
	endpointDelay = 2 * time.Second
)

// kubelet runs the pods of the default namespace.
type kubelet struct {
	work, firewall string
	api            *apiServer

	mu      sync.Mutex
	seen    map[string]*pod   // by UID
	current map[string]*pod   // by name
	records map[string]net.IP // by fully qualified name
	failed  error
}

func startKubelet(work string, api *apiServer, firewall string) *kubelet {
	k := &kubelet{work: work, api: api, firewall: firewall, seen: map[string]*pod{}, current: map[string]*pod{},
		records: map[string]net.IP{}}
	go func() { check(dns.ListenAndServe(gateway+":53", "udp", dns.HandlerFunc(k.answer))) }()
	go func() {
		for range time.Tick(300 * time.Millisecond) {
			for _, claim := range must(get[struct{ Items []claimObject }](api, "persistentvolumeclaims")).Items {
				if claim.Spec.VolumeName == "" {
					provision(api, claim.Metadata)
				}
			}
			for _, object := range must(get[struct{ Items []podObject }](api, "pods")).Items {
				k.sync(object)
			}
		}
	}()
	return k
}

func (k *kubelet) sync(object podObject) {
	meta := object.Metadata
	k.mu.Lock()
	p := k.seen[meta.UID]
	k.mu.Unlock()
	if p != nil {
		if meta.DeletionTimestamp != "" {
			p.terminate()
		}
		return
	}
	if object.Spec.NodeName == "" {
		return // it has not been scheduled yet
	}
	claim := must(get[claimObject](k.api, "persistentvolumeclaims/data-"+meta.Name))
	k.mu.Lock()
	defer k.mu.Unlock()
	p = newPod(k, object, len(k.seen)+10, filepath.Join(k.work, "volumes", claim.Metadata.UID))
	k.seen[meta.UID], k.current[meta.Name] = p, p
	go p.run()
	time.AfterFunc(dnsDelay, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.records[p.fqdn()+"."] = net.ParseIP(p.ip)
	})
}

// podsOn returns the pods of a machine that are not being deleted.
func (k *kubelet) podsOn(machine string) (list []*pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.current {
		select {
		case <-p.terminating:
		default:
			if p.Spec.NodeName == machine {
				list = append(list, p)
			}
		}
	}
	return list
}

func (k *kubelet) answer(w dns.ResponseWriter, query *dns.Msg) {
	q, reply := query.Question[0], new(dns.Msg).SetReply(query)
	reply.Authoritative, reply.RecursionAvailable = true, true
	k.mu.Lock()
	ip := k.records[strings.ToLower(q.Name)]
	k.mu.Unlock()
	if ip == nil {
		reply.Rcode = dns.RcodeNameError
	} else if q.Qtype == dns.TypeA {
		reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: ip}}
	}
	_ = w.WriteMsg(reply) // the pod may be gone
}

// forgetRecords drops all DNS records, as happens when the headless Service is deleted.
func (k *kubelet) forgetRecords() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.records)
}

func (k *kubelet) pod(name string) *pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.current[name]
}

// endpoints returns the URLs behind the Service.
func (k *kubelet) endpoints() (list []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.current {
		if p.ready.Load() && !p.withdrawn.Load() {
			list = append(list, p.url("http"))
		}
	}
	return list
}

// fail records that a container has exited, or failed its liveness probe, without a cause in the drill.
func (k *kubelet) fail(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.failed = err
}

func (k *kubelet) failure() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.failed
}

func (k *kubelet) logFile(pod string) string { return filepath.Join(k.work, "logs", pod) }
