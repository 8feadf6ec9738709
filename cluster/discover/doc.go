// SPDX-License-Identifier: Apache-2.0

// Package discover provides discovery methods for cluster.Config.Discovery: a static list, an environment variable, a
// file, a shared directory, DNS, and multicast DNS. Kubernetes, etcd, Consul and NATS are separate modules under
// contrib.
//
//	cfg.Discovery = []cluster.Discovery{discover.Env("SHOP_NODES"), discover.DNS{Name: "shop.internal"}}
//
// Discovery only supplies addresses to try. A member that is no longer discovered stays a member, and wrong, empty or
// partial results change nothing. Multicast DNS is not authenticated, but a node at a discovered address must have the
// cluster's secret.
//
// Files are polled every second and DNS every five, both more often at first. A file, directory or name that does not
// exist yet is retried. Discover returns when its context is done.
//
// The values are stateless, and clusters may share them.
package discover
