// SPDX-License-Identifier: Apache-2.0

package metrics

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/internal/servicehook"
)

var (
	responses = desc("http_responses_total", "Responses of the service's routes, by status.", "code")
	shed      = desc("http_shed_total", "Requests that were refused with status 503 because the node was overloaded.")
	diskFree  = desc("disk_free_bytes", "Available space on the disk of the database.")
	diskSize  = desc("disk_size_bytes", "Size of the disk of the database.")

	certificateExpiry = desc("tls_certificate_expiry_timestamp_seconds",
		"Unix time at which the node's certificate or its authority expires, whichever is first.")
)

// usualStatuses are exported from zero, because a rate misses the first value of a new series.
var usualStatuses = []int{
	http.StatusOK, http.StatusInternalServerError, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
}

func (c *collector) service(out sink) {
	s := servicehook.StatsOf(c.node)
	if s == nil {
		return
	}
	for status := range s.Responses {
		if n := s.Responses[status].Load(); n > 0 || slices.Contains(usualStatuses, status) {
			out.count(responses, n, strconv.Itoa(status))
		}
	}
	out.count(shed, s.Shed.Load())
	if size := s.DiskSize.Load(); size > 0 {
		out.gauge(diskSize, float64(size))
		out.gauge(diskFree, float64(s.DiskFree.Load()))
	}
}

func (c *collector) certificate(out sink) {
	if t, ok := c.node.Transport().(*dist.Transport); ok {
		if first := t.FirstToExpire(); first != nil {
			out.gauge(certificateExpiry, float64(first.NotAfter.Unix()))
		}
	}
}
