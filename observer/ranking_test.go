// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/banyantest"
	"github.com/banyan-go/banyan/supervisor"
)

type knock struct{}

func (knock) Cast(*secretive, *banyan.Self) error { return nil }

// A burst that is over is found by a window, and the next window does not have it.
func TestProcessesOverAWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := banyantest.Node(t)
		workers(t, n, "shop", supervisor.OneForOne, 3)
		h := New(n, Options{})
		const path = "/processes?sort=in&window=10s&system=1&q=shop_"
		burstIsFirst := func(name banyan.Atom) {
			t.Helper()
			for range 500 {
				if err := banyan.Cast(n.Context(t.Context()), banyan.At[*secretive](name, ""), knock{}); err != nil {
					t.Fatal(err)
				}
			}
			<-time.After(11 * time.Second)
			var page struct {
				Rows []struct {
					Name string
					In   float64
				}
			}
			w := request(h, "GET", path+"&format=json", withLink, nil)
			if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || len(page.Rows) < 3 {
				t.Fatal(err, w.Body)
			}
			if first := page.Rows[0]; first.Name != string(name) || first.In != 50 || page.Rows[1].In != 0 {
				t.Errorf("after a burst for %s: %+v", name, page.Rows)
			}
			synctest.Wait() // the next window has begun
		}
		says(t, h, path, http.StatusOK, "Measuring for 10 s")
		synctest.Wait()
		burstIsFirst("shop_2")
		burstIsFirst("shop_1")
		says(t, h, path, http.StatusOK, "cover the 10 s")

		<-time.After(time.Minute)
		h.rankings.mu.Lock()
		if h.rankings.running != 0 {
			t.Error("it measures while nobody looks")
		}
		h.rankings.mu.Unlock()
		says(t, h, path, http.StatusOK, "Measuring for") // the last one is of an earlier visit
		<-time.After(time.Minute)
	})
}

func TestWindowsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := New(banyantest.Node(t), Options{})
		for _, bad := range []string{"x", "10", "-5s", "1ms", "2m"} {
			says(t, h, "/processes?window="+bad, http.StatusNotFound, "from 1s to 1m")
		}
		for i := range maxRunningRankings {
			says(t, h, fmt.Sprint("/processes?window=5s&q=", i), http.StatusOK, `value="5s" selected`)
		}
		says(t, h, "/processes?window=5s", http.StatusNotFound, "Too many measurements")
		says(t, h, "/processes", http.StatusOK, "Only system processes")
		<-time.After(6 * time.Second)
		says(t, h, "/processes?window=5s", http.StatusOK, "Measuring for")
		<-time.After(time.Minute)
	})
}
