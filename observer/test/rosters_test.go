// SPDX-License-Identifier: Apache-2.0

package observer_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/observer"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/supervisor"
)

type feed struct{}

func TestRosterPages(t *testing.T) {
	const broken = "zz <script>"
	feeds := roster.New("feeds", func(_ context.Context, _ *banyan.Self, key string, _ int) (*feed, error) {
		if key == broken {
			return nil, errors.New("no such host <script>")
		}
		return &feed{}, nil
	})
	withSite(t, func(s site) {
		if strings.Contains(s.get(observer.Viewer, "/rosters", 200, "No node runs a roster"), `href="./rosters"`) {
			t.Error("the menu has rosters before there are any")
		}
		for node := range 2 {
			_, err := supervisor.New("top", supervisor.OneForOne, feeds.Spec()).Start(s.Service(node).Node)
			harness.Check(t, err)
		}
		for i := range 150 {
			harness.Check(t, feeds.Add(s.On(0), fmt.Sprint("Feed", i), 0))
		}
		harness.Check(t, feeds.Add(s.On(0), broken, 0))
		s.Pass(30 * time.Second)
		s.get(observer.Viewer, "/rosters", 200, `href="./rosters"`, ">151<", "on n0@sim", "on n1@sim", `badge bad">1<`)

		first := s.get(observer.Viewer, "/roster?name=feeds", 200, "100 of 151 keys", "no such host &lt;script&gt;")
		second := s.get(observer.Viewer, links(first, `rel="next"`)[0], 200, "51 of 151 keys", "First page")
		keys := append(links(first, `scope="row"><a`), links(second, `scope="row"><a`)...)
		distinct := map[string]bool{}
		for _, key := range keys {
			distinct[key] = true
		}
		if len(distinct) != 151 || len(keys) != 151 || strings.Contains(second, `rel="next"`) {
			t.Errorf("the pages have %d rows with %d keys", len(keys), len(distinct))
		}
		s.get(observer.Viewer, keys[0], 200, "not running", "Recent crashes", "no such host")
		s.get(observer.Viewer, keys[1], 200, "Feed0", "Queued messages")
		s.get(observer.Viewer, "/roster?name=feeds&q=+feed14+", 200, "11 of 11 keys")
		s.get(observer.Viewer, "/roster?name=feeds&q=none", 200, "No key matches")
		s.get(observer.Viewer, "/roster?name=other", 404, "Roster not found")

		s.Kill(0)
		s.h = observer.New(s.Service(1).Node, observer.Options{Users: []observer.User{
			{Name: "v", Secret: secretOf(observer.Viewer), Role: observer.Viewer},
		}})
		s.get(observer.Viewer, "/rosters", 200, "No data from n0@sim", ">151<")
	})
}
