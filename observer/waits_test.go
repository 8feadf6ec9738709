// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/sysmon"
)

// TestGolden has the overview of nodes with long and unknown waits.
func TestPagesShowTurnWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		sysmon.Start(n).AddSource(func(time.Time) []sysmon.Reading {
			return []sysmon.Reading{{Kind: sysmon.LongWait, On: string(n.Name()), Over: true}}
		})
		<-time.After(10 * time.Second)
		h := New(n, Options{})
		node := "/node?name=" + string(n.Name())
		says(t, h, node, http.StatusOK, "<dt>Processes waiting for a turn</dt><dd>0</dd>")
		says(t, h, node, http.StatusOK, "<dt>Longest wait for a turn</dt><dd>0.0 ms</dd>")
		says(t, h, "/load", http.StatusOK, "<h2>Longest wait for a turn</h2>")
		says(t, h, "/", http.StatusOK, "See its load")
		says(t, New(n, Options{Local: Inspector}), "/", http.StatusOK, "See its CPU profile")
	})
}
