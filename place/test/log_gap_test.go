// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
	"github.com/banyan-go/banyan/service/servicetest"
)

const (
	gapKeep = 10 * time.Second
	// gapExpiry is enough for retention to delete an entry.
	gapExpiry = 2 * gapKeep
)

// gapFollower collects what Follow yields, with "gap" for ErrGap.
type gapFollower struct {
	mu  sync.Mutex
	got []string
}

// followSlowly pauses after each entry.
func (r chatRooms) followSlowly(ctx context.Context, key, cursor string, pause time.Duration) *gapFollower {
	f := &gapFollower{}
	go func() {
		for e, err := range r.log.Follow(ctx, key, cursor) {
			text := describeLogged(e)
			if errors.Is(err, place.ErrGap) {
				text = "gap"
			} else if err != nil {
				text = err.Error()
			}
			f.mu.Lock()
			f.got = append(f.got, text)
			f.mu.Unlock()
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
	}()
	return f
}

func (f *gapFollower) expect(t *testing.T, want ...string) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.Equal(f.got, want) {
		t.Errorf("the follower got %q, want %q", f.got, want)
	}
}

// expectFrom checks what a new follower gets on a member, and on a client if one is given.
func (r chatRooms) expectFrom(t *testing.T, c *servicetest.Cluster, on []context.Context, cursor string, want ...string) {
	t.Helper()
	for _, ctx := range on {
		ctx, cancel := context.WithCancel(ctx)
		f := r.followSlowly(ctx, "a", cursor, 0)
		c.Pass(200 * time.Millisecond)
		f.expect(t, want...)
		cancel()
	}
}

func (r chatRooms) erase(t *testing.T, c *servicetest.Cluster, cursor string) {
	t.Helper()
	inTurn(t, c, r.kind.Of("a"), func(self *banyan.Self) error { return r.log.Delete(self, cursor) })
}

func TestGapOnlyIfALaterEntryHasExpired(t *testing.T) {
	r := newChatRooms(place.Keep(gapKeep))
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		on := []context.Context{c.On(1), c.Dial("cli@sim")}
		connected := r.followSlowly(c.On(0), "a", "", 0)
		cursors := r.say(t, c, "a", "1", "2")
		c.Pass(gapExpiry)
		r.expect(t, c.On(0), "a")
		r.expectFrom(t, c, on, cursors[0], "gap")
		r.expectFrom(t, c, on, cursors[1])
		r.expectFrom(t, c, on, "")

		c.Move(r.kind, "a", 0) // a new tenure reads the marks again
		c.Move(r.kind, "a", 1)
		third := r.say(t, c, "a", "3")[0]
		r.expectFrom(t, c, on, cursors[0], "gap")
		for _, cursor := range []string{cursors[1], "", place.Last(5)} {
			r.expectFrom(t, c, on, cursor, "3")
		}
		c.Pass(gapExpiry)
		r.expectFrom(t, c, on, cursors[1], "gap")
		r.expectFrom(t, c, on, third)
		r.erase(t, c, third) // a mark is no entry
		connected.expect(t, "1", "2", "3")
	}, r.kind)
}

func TestSlowFollowerLearnsOfAGap(t *testing.T) {
	r := newChatRooms(place.Keep(gapKeep))
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		slow := r.followSlowly(c.On(0), "a", "", gapExpiry+time.Second)
		r.say(t, c, "a", "1", "2")
		c.Pass(gapExpiry)
		r.say(t, c, "a", "3")
		c.Pass(2 * time.Second)
		slow.expect(t, "1", "gap")
	}, r.kind)
}

func TestDeletedEntryIsNoGap(t *testing.T) {
	for _, keep := range []time.Duration{0, gapKeep} {
		r := newChatRooms(place.Keep(keep))
		servicetest.Run(t, 1, func(c *servicetest.Cluster) {
			on := []context.Context{c.On(0)}
			cursors := r.say(t, c, "a", "1", "2")
			c.Pass(gapKeep - time.Second)
			r.erase(t, c, cursors[1])
			r.erase(t, c, cursors[1])
			edit := describeLogged(place.Logged[string]{Deletes: cursors[1]})
			for range 2 { // the second time, both entries are older than keep
				r.expectFrom(t, c, on, cursors[0], edit)
				r.expectFrom(t, c, on, cursors[1], edit)
				c.Pass(5 * time.Second)
			}
			if keep > 0 {
				c.Pass(gapExpiry)
				r.expectFrom(t, c, on, cursors[1], "gap") // the edit has expired
			}
		}, r.kind)
	}
}

func TestDeletedEntityIsAGap(t *testing.T) {
	r := newChatRooms()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		on := []context.Context{c.On(0), c.Dial("cli@sim")}
		cursor := r.say(t, c, "a", "1")[0]
		connected := r.followSlowly(c.On(0), "a", "", 0)
		c.Pass(time.Second)
		must(t, r.kind.Delete(c.On(0), "a"))
		r.expectFrom(t, c, on, cursor, "gap")
		connected.expect(t, "1", "gap")
		r.say(t, c, "a", "2")
		r.expectFrom(t, c, on, cursor, "gap")
		r.expectFrom(t, c, on, "", "2")
	}, r.kind)
}

// The follower has no entry and so no cursor, but it has passed the deleted entry.
func TestDeletedEntityIsAGapAfterDeletedEntries(t *testing.T) {
	r := newChatRooms()
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		r.erase(t, c, r.say(t, c, "a", "1")[0])
		connected := r.followSlowly(c.On(0), "a", "", 0)
		c.Pass(time.Second)
		connected.expect(t)
		must(t, r.kind.Delete(c.On(0), "a"))
		c.Pass(time.Second)
		connected.expect(t, "gap")
		r.expectFrom(t, c, []context.Context{c.On(0)}, "")
	}, r.kind)
}

func TestBrowserContinuesAfterAGap(t *testing.T) {
	r := newChatRooms(place.Keep(gapKeep))
	routes := func(*service.Service) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			service.Stream(w, req, r.log.Follow(req.Context(), "a", req.Header.Get("Last-Event-ID")))
		})
	}
	servicetest.RunService(t, 1, func(c *servicetest.Cluster) {
		connect := func(lastID string) string {
			ctx, cancel := context.WithTimeout(c.On(0), time.Second)
			defer cancel()
			request, err := http.NewRequestWithContext(ctx, "GET", "http://service/", nil)
			must(t, err)
			request.Header.Set("Last-Event-ID", lastID)
			response, err := c.HTTPClient().Do(request)
			must(t, err)
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body) // the timeout closes a healthy stream
			if response.StatusCode != http.StatusOK {
				t.Fatalf("status %d: %s", response.StatusCode, body)
			}
			return string(body)
		}
		cursors := r.say(t, c, "a", "1", "2")
		c.Pass(gapExpiry)
		r.say(t, c, "a", "3")
		first := connect(cursors[0])
		gap := regexp.MustCompile(`event: gap\nid: (\w+)\ndata: .*"place.gap".*\n\n$`).FindStringSubmatch(first)
		if gap == nil {
			t.Fatalf("no gap in %q", first)
		}
		if second := connect(gap[1]); strings.Contains(second, "event:") || !strings.Contains(second, `"entry":"3"`) {
			t.Errorf("after the gap: %q", second)
		}
	}, r.kind, service.HTTP(routes))
}

// The entry at the cursor outlives the next one, because a failing consumer needs its replacement.
func TestGapAfterAnEntryThatIsKept(t *testing.T) {
	r := newChatRooms(place.Keep(gapKeep))
	var sink pickySink
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		cursors := r.say(t, c, "a", "1", "2")
		c.Pass(time.Second)
		r.say(t, c, "a", "bad")
		inTurn(t, c, r.kind.Of("a"), func(self *banyan.Self) error { return r.log.Replace(self, cursors[0], "one") })
		c.Pass(time.Minute)
		r.expect(t, c.On(0), "a", "one", "bad")
		r.expectFrom(t, c, []context.Context{c.On(0)}, cursors[0], "gap")
		r.expectFrom(t, c, []context.Context{c.On(0)}, "", "bad")
	}, r.kind, r.log.Consume("sink", sink.load))
}
