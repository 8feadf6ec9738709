// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/live"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

type liveRoom struct{ Messages int }

func TestDrainClosesStreamsOverAPeriod(t *testing.T) {
	const streams = 200
	history := place.Log[string]("history")
	rooms := place.Entities("room", func(context.Context, *banyan.Self) (*liveRoom, error) { return &liveRoom{}, nil },
		place.Transactional(), place.Shards(1), history)
	routes := func(*service.Service) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			service.Stream(w, r, history.Follow(r.Context(), "lobby", ""))
		})
	}
	servicetest.RunService(t, 3, func(c *servicetest.Cluster) {
		var mu sync.Mutex
		var closed []time.Time
		var clients sync.WaitGroup
		for range streams {
			clients.Go(func() {
				response, err := c.HTTPClient(1).Get("http://service/")
				if err != nil {
					t.Error(err)
					return
				}
				defer response.Body.Close()
				if _, err := io.Copy(io.Discard, response.Body); err != nil {
					t.Errorf("the stream did not end cleanly: %v", err)
				}
				mu.Lock()
				defer mu.Unlock()
				closed = append(closed, time.Now())
			})
		}
		c.Pass(5 * time.Second)
		open := live.Of(banyan.NodeOf(c.On(1)))
		if events, followers := open.EventStreams.Load(), open.Followers.Load(); events != streams || followers != streams {
			t.Errorf("the node counts %d streams and %d followers, want %d", events, followers, streams)
		}

		c.Stop(1)
		clients.Wait()
		slices.SortFunc(closed, time.Time.Compare)
		for i := streams / 4; i < len(closed); i++ { // the period is a second
			if took := closed[i].Sub(closed[i-streams/4]); took < 50*time.Millisecond {
				t.Fatalf("a quarter of the streams were closed within %v", took)
			}
		}
		if events, followers := open.EventStreams.Load(), open.Followers.Load(); events != 0 || followers != 0 {
			t.Errorf("the node still counts %d streams and %d followers", events, followers)
		}
	}, rooms, service.HTTP(routes))
}
