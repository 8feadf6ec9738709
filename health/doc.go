// SPDX-License-Identifier: Apache-2.0

// Package health answers whoever decides over a node's process: Kubernetes, systemd, a load balancer.
//
//	http.Handle("/health/", health.Handler(node, health.Options{Storage: storage.New(node)}))
//
//	/health/live     200: the program works. 503: it hangs, restart it.
//	/health/ready    200: send it work. 503: not now, and why.
//
// A node is ready when it has joined its cluster, if it is to be in one, is not being taken out of service,
// and its part of the database can be read and written, if it has one. The reason is in the body, a line
// each. Nobody needs to be let in, and a reason may have the text of an error, with the path of a file.
// Everything may be called from any goroutine, and takes two seconds at most.
package health
