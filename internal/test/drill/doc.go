// SPDX-License-Identifier: Apache-2.0

// Command drill operates the unchanged output of "banyan new" under load, with the commands of docs/deployment.md and
// docs/operations.md.
//
// It runs a real Kubernetes API server, scheduler and controller manager, with Pod Security "restricted" enforced, and
// SeaweedFS as the bucket. The drill plays the kubelets of three worker machines, the provisioner of volumes, the
// cluster's DNS and the load balancer: each pod is a chroot with the image's files, in a network namespace whose
// firewall opens only the documented ports, and DNS records follow pods with a delay.
//
// It needs Linux, root, iproute2, nftables and util-linux. PATH must have etcd, kube-apiserver, kube-scheduler,
// kube-controller-manager, kubectl and weed. Everything runs in new network, mount and PID namespaces. From the root of
// the repository:
//
//	go run ./internal/test/drill
package main
