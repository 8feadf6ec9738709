// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var client = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

func request(method, url, key string) (status int, body string) {
	r := must(http.NewRequest(method, url, nil))
	r.Header.Set("Idempotency-Key", key)
	response, err := client.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, strings.TrimSpace(string(data))
}

type write struct{ user, item string }

type results struct {
	requests int
	failures []string
	slowest  time.Duration
}

// load adds items to carts through the ready pods, and never retries.
type load struct {
	endpoints func() []string
	stopped   atomic.Bool
	clients   sync.WaitGroup

	mu      sync.Mutex
	written []write
	results results
}

func startLoad(endpoints func() []string) *load {
	l := &load{endpoints: endpoints}
	for number := range 4 {
		l.clients.Go(func() {
			for n := 0; !l.stopped.Load(); n++ {
				// 50 users at a time, with at most 50 items each.
				l.add(write{fmt.Sprintf("user-%d-%d-%d", number, n/2500, n%50), fmt.Sprint("item-", n)})
				<-time.After(30 * time.Millisecond)
			}
		})
	}
	return l
}

func (l *load) add(w write) {
	urls, began := l.endpoints(), time.Now()
	status, body, url := 0, "no pod is ready", ""
	if len(urls) > 0 {
		url = urls[rand.N(len(urls))]
		status, body = request("POST", url+"/cart/"+w.user+"/"+w.item, w.item)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(urls) == 0 && len(l.written) == 0 {
		return // the cluster has not started yet
	}
	r := &l.results
	r.requests, r.slowest = r.requests+1, max(r.slowest, time.Since(began))
	if status == http.StatusOK {
		l.written = append(l.written, w)
	} else {
		r.failures = append(r.failures, fmt.Sprint(began.Format(time.TimeOnly), " ", url, " ", status, " ", body))
	}
}

func (l *load) stop() {
	l.stopped.Store(true)
	l.clients.Wait()
}

// take returns the results since the last call.
func (l *load) take() (r results) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r, l.results = l.results, results{}
	return r
}

func (l *load) acknowledged() []write {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.written)
}

// awaitWrites waits until n more writes have been acknowledged.
func (l *load) awaitWrites(n int) {
	goal := len(l.acknowledged()) + n
	await("writes", func() error { return unless(len(l.acknowledged()) >= goal, "too few were acknowledged") })
}

// lost counts the writes that are not in their cart exactly once.
func (l *load) lost(writes []write) (n int) {
	stored, read := map[write]int{}, map[string]bool{}
	for _, w := range writes {
		if !read[w.user] {
			read[w.user] = true
			for _, item := range l.cart(w.user) {
				stored[write{w.user, item}]++
			}
		}
		if stored[w] != 1 {
			n++
		}
	}
	return n
}

func (l *load) cart(user string) (items []string) {
	await("the cart of "+user, func() error {
		urls := l.endpoints()
		if len(urls) == 0 {
			return unless(false, "no pod is ready")
		}
		status, body := request("GET", urls[0]+"/cart/"+user, "")
		return unless(status == http.StatusOK && json.Unmarshal([]byte(body), &items) == nil, body)
	})
	return items
}
