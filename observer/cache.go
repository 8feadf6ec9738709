// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"context"
	"html/template"
	"net/http"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/guard"
)

// made is a page that was made.
type made struct {
	body  template.HTML
	title string
	code  int
	why   string // there is none, as its function hangs or panics
}

// cache keeps pages for a moment, so that all who look at the same one cost as much as one.
type cache struct {
	mu     sync.Mutex
	list   map[string]*kept
	making map[string]int // by path: one page that hangs must not take the room of the others
}

// kept is a page that is made, or is being made.
type kept struct {
	began time.Time
	done  chan struct{} // closed when it is made
	at    time.Time     // zero until then; guarded by the cache's mu
	made
}

const (
	fresh      = every * 3 / 4
	freshSheet = every / 8
	maxKept    = 300
	maxMaking  = 16          // of one path
	givenUp    = time.Minute // then a page that is still being made is begun once more
)

// forget makes all pages anew, after somebody has changed something.
func (c *cache) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = nil
}

// get gives a page in time, also if render hangs or panics: a part of it may be the program's own.
func (c *cache) get(ctx context.Context, path, key string, fresh time.Duration, render func() made) made {
	k := c.begin(path, path+" "+key, fresh, render)
	if k == nil {
		return unmade(http.StatusServiceUnavailable, "Too many of these pages are being rendered at once. Try again later.")
	}
	ctx, cancel := context.WithTimeout(ctx, patience+2*time.Second)
	defer cancel()
	select {
	case <-k.done:
		return k.made
	case <-ctx.Done():
		return unmade(http.StatusGatewayTimeout, "The function that renders this page has not returned.")
	}
}

// begin has a page made unless there is one; nil if there is no room for that.
func (c *cache) begin(path, key string, fresh time.Duration, render func() made) *kept {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k := c.list[key]; k != nil && (k.at.IsZero() && time.Since(k.began) < givenUp || time.Since(k.at) <= fresh) {
		return k
	}
	if c.making[path] >= maxMaking {
		return nil
	}
	if c.list == nil || len(c.list) >= maxKept {
		c.list = map[string]*kept{}
	}
	if c.making == nil {
		c.making = map[string]int{}
	}
	k := &kept{began: time.Now(), done: make(chan struct{})}
	c.list[key] = k
	c.making[path]++
	go func() { // ends with render's context
		if p := <-guard.Go(func() { k.made = render() }); p != nil {
			k.made = unmade(http.StatusInternalServerError, "The function that renders this page panicked: "+p.Value)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.making[path]--
		k.at = time.Now()
		close(k.done)
	}()
	return k
}

func unmade(code int, why string) made {
	m := page{}.render(input{Data: trouble{What: "Cannot show this page", Why: why}}, "trouble", code)
	m.why = why
	return m
}
