// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	walletCount = 40 // the first half have ample funds; the others often cannot pay
	ampleFunds  = 100_000_000_000
	seatCount   = 300
	eventGroup  = 4    // events that are on sale at a time
	groupBuys   = 1600 // attempts to buy before the next group goes on sale
	anyNode     = -1
)

func walletName(i int) string { return fmt.Sprint("w", i) }
func eventName(i int) string  { return fmt.Sprint("e", i) }
func priceOf(event int) int64 { return int64(100 + event%97) }

// order is the reply to an accepted purchase.
type order struct {
	ID     int64 `json:"order"`
	Event  string
	Seat   int
	Wallet string
	Cents  int64
}

// shoppers keeps the records of all clients. Read them only while no load runs.
type shoppers struct {
	addrs      [nodeCount]string
	keys, buys atomic.Int64

	mu       sync.Mutex
	deposits map[string]int64
	orders   map[int][]order // has each event that was created
}

func newShoppers(addrs [nodeCount]string) *shoppers {
	return &shoppers{addrs: addrs, deposits: map[string]int64{}, orders: map[int][]order{}}
}

// load is a set of running clients.
type load struct {
	*shoppers
	avoid    int // a node that gets no requests; unless it is anyNode, a retry is an error
	client   *http.Client
	stopping atomic.Bool
	running  sync.WaitGroup

	requests, retries atomic.Int64
	slowest           time.Duration // guarded by mu
	errs              []error       // guarded by mu
}

func (s *shoppers) newLoad(avoid int, timeout time.Duration) *load {
	client := &http.Client{Timeout: timeout, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}
	return &load{shoppers: s, avoid: avoid, client: client}
}

func (s *shoppers) fund(ctx context.Context) error {
	l := s.newLoad(anyNode, 10*time.Second)
	for i := range walletCount / 2 {
		l.record(l.deposit(ctx, walletName(i), ampleFunds))
	}
	return l.stop()
}

func (s *shoppers) start(ctx context.Context, clients, avoid int) *load {
	l := s.newLoad(avoid, 30*time.Second)
	if avoid == anyNode {
		l.client.Timeout = 2 * time.Second // so that a retry overlaps an attempt that is still running
	}
	for range clients {
		l.running.Go(func() {
			for ; !l.stopping.Load() && ctx.Err() == nil; sleep(ctx, rand.N(40*time.Millisecond)) {
				switch wallet, p := walletName(rand.IntN(walletCount)), rand.IntN(10); {
				case p < 7:
					l.record(l.buy(ctx, wallet))
				case p < 9:
					l.record(l.deposit(ctx, wallet, 1+rand.Int64N(200)))
				default:
					l.record(l.read(ctx, wallet))
				}
			}
		})
	}
	return l
}

// stop waits until each request has a definite answer, and returns the first few errors.
func (l *load) stop() error {
	l.stopping.Store(true)
	l.running.Wait()
	l.client.CloseIdleConnections()
	return summary(l.errs)
}

func summary(errs []error) error {
	if len(errs) > 10 {
		errs = append(errs[:10:10], fmt.Errorf("and %d more errors", len(errs)-10))
	}
	return errors.Join(errs...)
}

func (l *load) record(err error) {
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.errs = append(l.errs, err)
	}
}

func (l *load) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprintf("requests=%d retries=%d errors=%d slowest=%v",
		l.requests.Load(), l.retries.Load(), len(l.errs), l.slowest.Round(time.Millisecond))
}

func (l *load) deposit(ctx context.Context, wallet string, cents int64) error {
	r := l.write(ctx, fmt.Sprintf("POST /wallets/%s/deposit?cents=%d", wallet, cents))
	if r.status != http.StatusOK {
		return r
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deposits[wallet] += cents
	return nil
}

func (l *load) read(ctx context.Context, wallet string) error {
	cents, err := l.balance(ctx, wallet)
	if err == nil && cents < 0 {
		err = fmt.Errorf("wallet %s has %d cents", wallet, cents)
	}
	return err
}

func (l *load) balance(ctx context.Context, wallet string) (int64, error) {
	var w struct{ Cents int64 }
	r := l.do(ctx, "GET /wallets/"+wallet, "")
	if r.status == http.StatusNotFound { // before its first deposit; the audit detects a wallet that was lost
		return 0, nil
	}
	err := r.decode(&w)
	return w.Cents, err
}

func (l *load) buy(ctx context.Context, wallet string) error {
	event, seat := int(l.buys.Add(1))/groupBuys*eventGroup+rand.IntN(eventGroup), rand.IntN(seatCount)
	l.mu.Lock()
	_, created := l.orders[event]
	l.mu.Unlock()
	if !created {
		r := l.write(ctx, fmt.Sprintf("PUT /events/%s?seats=%d&price=%d", eventName(event), seatCount, priceOf(event)))
		if r.status != http.StatusOK {
			return r
		}
	}
	r := l.write(ctx, fmt.Sprintf("POST /events/%s/seats/%d/buy?wallet=%s", eventName(event), seat, wallet))
	if r.status == http.StatusUnprocessableEntity && strings.Contains(r.body, "the seat is taken") {
		return nil
	}
	var o order
	if err := r.decode(&o); err != nil {
		return err
	}
	if o != (order{o.ID, eventName(event), seat, wallet, priceOf(event)}) {
		return fmt.Errorf("the reply is for another purchase: %w", r)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.orders[event] = append(l.orders[event], o)
	return nil
}

// write sends a request with a new key. Sometimes it then repeats it, as if the response had been lost.
func (l *load) write(ctx context.Context, request string) response {
	if l.avoid != anyNode && rand.IntN(2) == 0 {
		return l.do(ctx, request, "")
	}
	key := fmt.Sprint("k", l.keys.Add(1))
	r := l.do(ctx, request, key)
	if rand.IntN(20) == 0 {
		if again := l.do(ctx, request, key); again.status != r.status || r.status == http.StatusOK && again != r {
			l.record(fmt.Errorf("the repeat with key %s got another reply: %w; then %w", key, r, again))
		}
	}
	return r
}

// do sends a request to random nodes until one gives a definite answer.
func (l *load) do(ctx context.Context, request, key string) (r response) {
	began := time.Now()
	_ = eventually(ctx, 100*time.Millisecond, func() error { // r has the error
		node := rand.IntN(nodeCount)
		for node == l.avoid {
			node = rand.IntN(nodeCount)
		}
		r = send(ctx, l.client, l.addrs[node], request, key)
		if r.status != 0 && r.status != 503 {
			return nil
		}
		l.retries.Add(1)
		if l.avoid != anyNode {
			l.record(fmt.Errorf("a client of living node %s got an error: %w", name(node), r))
		}
		return r
	})
	l.requests.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.slowest = max(l.slowest, time.Since(began))
	return r
}

// response is also the error for a response that was not expected.
type response struct {
	request string
	status  int // 0: there was none, and body has the cause
	body    string
}

func (r response) Error() string { return fmt.Sprintf("%s: %d %s", r.request, r.status, r.body) }

func (r response) decode(into any) error { //lint:any as for json.Unmarshal
	if r.status != http.StatusOK || json.Unmarshal([]byte(r.body), into) != nil {
		return r
	}
	return nil
}

// send makes one attempt at a request such as "GET /wallets/w1".
func send(ctx context.Context, client *http.Client, addr, request, key string) response {
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, nil)
	if err != nil {
		return response{request, 0, err.Error()}
	}
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}
	resp, err := client.Do(req)
	if err != nil {
		return response{request, 0, err.Error()}
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return response{request, 0, err.Error()}
	}
	return response{request, resp.StatusCode, strings.TrimSpace(string(body))}
}
