// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/sysmon"
)

// How long a page takes from the request to its last byte, compressed and not from the cache, on a node with 100,000
// named processes under 100 supervisors. A page is to be there within 100 ms.
//
//	go test ./observer -run - -bench Pages -benchtime 20x
func BenchmarkPages(b *testing.B) {
	n := banyantest.Node(b)
	sysmon.Start(n)
	for i := range 100 {
		workers(b, n, fmt.Sprint("shop", i), supervisor.OneForOne, 1000)
	}
	runtime.GC()
	o := New(n, Options{Local: Operator})
	for _, address := range []string{"", "map", "load", "tree", "processes", "processes?sort=name", "processes?sort=newest", "processes?q=nothing",
		"processes?q=<nothing", "tables", "groups", "events", "logs", "node?name=" + string(n.Name()), "process?pid=", "act?do=kill&pid="} {
		b.Run("page="+address, func(b *testing.B) {
			if strings.HasSuffix(address, "pid=") {
				address += pidOf(n, "shop7_7")
			}
			var worst time.Duration
			for b.Loop() {
				o.pages.forget()
				began := time.Now()
				if w := request(o, "GET", "/"+address, withLink, nil, "Accept-Encoding", "gzip"); w.Code != http.StatusOK {
					b.Fatal(w.Code)
				}
				worst = max(worst, time.Since(began))
			}
			b.ReportMetric(worst.Seconds()*1000, "worst-ms")
		})
	}
}
