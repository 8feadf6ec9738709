// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/service/servicetest"
)

func TestPagesOfANodeThatIsDown(t *testing.T) {
	for says, stop := range map[string]func(*servicetest.Cluster){
		"it does not answer. It was last seen at": func(c *servicetest.Cluster) { c.Kill(2) },
		"it has stopped. It was last seen at":     func(c *servicetest.Cluster) { c.Stop(2) },
		"n2@sim: it does not answer.":             func(c *servicetest.Cluster) { c.Sim.PowerOff("n2@sim") },
	} {
		servicetest.Run(t, 3, func(c *servicetest.Cluster) {
			s := newSite(t, c)
			s.Pass(time.Minute)
			stop(c)
			s.Pass(time.Minute)
			for _, page := range []string{"load", "tables", "events", "processes", "logs", "tree"} {
				s.get(observer.Inspector, "/"+page+"?node=n2@sim&q=cart", 503, says, `name="q" value="cart"`, `<option value="n1@sim">`)
			}
			s.get(observer.Inspector, "/process?node=n2@sim&as=cart", 503, says)
			s.get(observer.Viewer, "/node?name=n2@sim", 200, strings.TrimPrefix(says, "n2@sim: "))
			_, row, _ := strings.Cut(s.get(observer.Viewer, "/", 200, "1 node is missing"), `<tr data-key="n2@sim">`)
			row, _, _ = strings.Cut(row, "</tr>")
			if strings.Count(row, ">-</td>") != 7 {
				t.Errorf("its row has numbers: %s", row)
			}
		}, wallets)
	}
}

// No page says that there is nothing without saying that a node is missing.
func TestEmptyListsNameTheNodesThatWereNotAsked(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		s := newSite(t, c)
		c.Kill(2)
		s.Pass(time.Minute)
		for _, page := range []string{
			"", "map", "load", "tree", "processes?q=none", "rosters", "tables", "database", "entities", "job-queues",
			"latency", "groups", "events", "logs?q=none",
		} {
			_, content, _ := strings.Cut(s.get(observer.Inspector, "/"+page, 200), "<main")
			content = strings.ReplaceAll(content, `<option value="n2@sim">n2@sim<`, "")
			if !strings.Contains(content, "n2@sim") {
				t.Errorf("/%s does not name the missing node:\n%s", page, content)
			}
		}
	}, wallets)
}
