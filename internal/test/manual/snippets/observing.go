// SPDX-License-Identifier: Apache-2.0

package snippets

import (
	"net/http"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/health"
	"github.com/banyan-go/banyan/metrics"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/sysmon"
)

func Observe(node *banyan.Node) {
	sysmon.Start(node)                                                // alarms
	observer.Start(node, "127.0.0.1:4040", observer.Options{})        // the pages
	http.Handle("/health/", health.Handler(node, health.Options{}))   // Kubernetes, load balancers
	http.Handle("/metrics", metrics.Handler(node, metrics.Options{})) // Prometheus
}
