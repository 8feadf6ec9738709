// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// sell takes 50 ms, so an entity has a capacity of 20 calls a second.
func sell(t *testing.T) Do {
	return handle(t, "sell", func(o *Order, _ *banyan.Self) error {
		time.Sleep(50 * time.Millisecond) //lint:sleep a slow handler, in virtual time
		o.Done++
		return nil
	})
}

func sold(t *testing.T, c *servicetest.Cluster) int {
	t.Helper()
	o, _, err := orders.Peek(c.On(0), "hot")
	must(t, err)
	return o.Done
}

func TestOverloadedEntityKeepsAnswering(t *testing.T) {
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		m := sell(t)
		var mu sync.Mutex
		var calls sync.WaitGroup
		var bySending, byReply [12]int
		confirmed, slowestRefusal, began := 0, time.Duration(0), time.Now()
		for i := range 1000 {
			calls.Go(func() {
				sent := time.Now()
				_, err := banyan.Call(c.On(i%3), orders.Of("hot"), m)
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					confirmed++
					bySending[i/100]++
					byReply[min(time.Since(began)/time.Second, 11)]++
				} else {
					slowestRefusal = max(slowestRefusal, time.Since(sent))
					if !errors.Is(err, place.ErrOverloaded) || !errors.Is(err, banyan.ErrNotDelivered) {
						t.Errorf("call %d: %v", i, err)
					}
				}
			})
			c.Pass(10 * time.Millisecond)
		}
		ended := time.Now()
		_, err := banyan.Call(c.On(0), orders.Of("hot"), m, banyan.Timeout(5*time.Second))
		after := time.Since(ended)
		must(t, err)
		calls.Wait()
		t.Logf("successes per second: %v by reply, %v by sending; next reply after %v; slowest refusal %v", byReply, bySending, after, slowestRefusal)
		for second, n := range byReply[:10] {
			if n < 15 {
				t.Errorf("%d calls succeeded in second %d", n, second)
			}
		}
		if n := sold(t, c); after > time.Second || n != confirmed+1 {
			t.Errorf("the next call took %v of virtual time; %d effects, of which %d were confirmed", after, n, confirmed+1)
		}
	}, orders)
}

// TestBurstUsesWholeDeadline sends 10 s of work at once, with a deadline of 5 s, and a few calls that can wait.
func TestBurstUsesWholeDeadline(t *testing.T) {
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		m := sell(t)
		must(t, <-goCall(c.On(0), orders.Of("hot"), m))
		results := make(chan error, 200)
		for i := range cap(results) {
			go func() {
				_, err := banyan.Call(c.On(i%2), orders.Of("hot"), m)
				results <- err
			}()
		}
		c.Pass(time.Millisecond * 20)
		must(t, place.Post(c.On(0), orders.Of("hot"), Posted(m)))
		must(t, <-goCall(c.On(1), orders.Of("hot"), m))
		succeeded := 0
		for range cap(results) {
			if err := <-results; err == nil {
				succeeded++
			} else if !errors.Is(err, banyan.ErrNotDelivered) {
				t.Error(err)
			}
		}
		c.Pass(time.Second)
		if succeeded < 95 || sold(t, c) != succeeded+3 {
			t.Errorf("%d calls succeeded, and %d took effect", succeeded, sold(t, c)-3)
		}
	}, orders)
}

// TestOverloadHidesNoEffect repeats a call that has taken effect, behind more work than fits into its deadline.
func TestOverloadHidesNoEffect(t *testing.T) {
	servicetest.Run(t, 1, func(c *servicetest.Cluster) {
		m := sell(t)
		must(t, <-goCall(c.On(0), orders.Of("hot"), m, place.Once("first")))
		var calls sync.WaitGroup
		for i := range 300 {
			calls.Go(func() {
				if i < 200 || i%10 != 0 {
					_, _ = banyan.Call(c.On(0), orders.Of("hot"), m)
				} else if n, err := banyan.Call(c.On(0), orders.Of("hot"), m, place.Once("first")); n != 1 || err != nil {
					t.Errorf("the repeat got %d, %v", n, err)
				}
			})
			c.Pass(10 * time.Millisecond)
		}
		calls.Wait()
	}, orders)
}

func TestAbandonedCallIsNotRun(t *testing.T) {
	servicetest.Run(t, 2, func(c *servicetest.Cluster) {
		m := sell(t)
		busy := goCall(c.On(0), orders.Of("hot"), handle(t, "busy", func(o *Order, _ *banyan.Self) error {
			time.Sleep(time.Second) //lint:sleep a slow handler, in virtual time
			o.Done = 100
			return nil
		}))
		c.Pass(100 * time.Millisecond)
		for node := range 2 {
			_, late := banyan.Call(c.On(node), orders.Of("hot"), m, banyan.Timeout(50*time.Millisecond))
			ctx, cancel := context.WithCancel(c.On(node))
			time.AfterFunc(50*time.Millisecond, cancel)
			if _, canceled := banyan.Call(ctx, orders.Of("hot"), m); !errors.Is(late, banyan.ErrTimeout) || !errors.Is(canceled, context.Canceled) {
				t.Errorf("node %d: %v; %v", node, late, canceled)
			}
		}
		must(t, <-busy)
		c.Pass(time.Second)
		if sold(t, c) != 100 {
			t.Errorf("%d abandoned calls ran", sold(t, c)-100)
		}
	}, orders)
}
