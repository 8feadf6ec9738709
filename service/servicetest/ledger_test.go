// SPDX-License-Identifier: Apache-2.0

package servicetest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service/servicetest"
)

// account is the state of the tests that change the cluster under load. It uses every family of stored rows.
type account struct {
	Sent, Received, Reminded int
	Payments                 place.Map[string, int]
	Last                     map[string]int // the number of the last credit from each sender
	Disorder                 int
}

func accountsIn(shards int) *place.Kind[*account] {
	return place.Entities("account", func(context.Context, *banyan.Self) (*account, error) {
		return &account{Last: map[string]int{}}, nil
	}, place.Transactional(), place.Shards(shards))
}

var accounts = accountsIn(32)

type pay struct{ ID, To string }

func (m pay) Call(a *account, self *banyan.Self) (int, error) {
	a.Sent++
	a.Payments.Set(m.ID, a.Sent)
	if a.Sent == 1 {
		if err := place.Remind(self, "first", time.Now().Add(20*time.Second), reminded{}); err != nil {
			return 0, err
		}
	}
	return a.Sent, place.Post(self, accounts.Of(m.To), credited{place.Key(self), a.Sent})
}

type credited struct {
	From   string
	Number int
}

func (m credited) Cast(a *account, _ *banyan.Self) error {
	a.Received++
	if m.Number <= a.Last[m.From] {
		a.Disorder++
	}
	a.Last[m.From] = m.Number
	return nil
}

type reminded struct{}

func (reminded) Cast(a *account, _ *banyan.Self) error {
	a.Reminded++
	return nil
}

type statement struct{ Sent, Received, Reminded, Payments, Disorder int }

type audit struct{}

func (audit) ReadOnly() bool { return true }

func (audit) Call(a *account, _ *banyan.Self) (statement, error) {
	return statement{a.Sent, a.Received, a.Reminded, a.Payments.Len(), a.Disorder}, nil
}

func init() {
	banyan.RegisterCall[pay]("%pay")
	banyan.RegisterCall[audit]("%audit")
	banyan.RegisterCast[credited]("%credited")
	place.RegisterReminder[reminded]("reminded")
	banyan.RegisterType[statement]("#{}")
}

const accountKeys = 100

// traffic makes payments through one node, which must stay up, and posts from outside.
type traffic struct {
	t    *testing.T
	c    *servicetest.Cluster
	via  int
	stop atomic.Bool
	work sync.WaitGroup

	mu      sync.Mutex
	replies map[payment]int
	posts   int
	slowest time.Duration
}

type payment struct {
	from string
	pay
}

func startTraffic(t *testing.T, c *servicetest.Cluster, via int) *traffic {
	tr := &traffic{t: t, c: c, via: via, replies: map[payment]int{}}
	for client := range 4 {
		tr.work.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(client)))
			key := func() string { return fmt.Sprint("k", random.IntN(accountKeys)) }
			for n := 0; !tr.stop.Load() && !t.Failed(); n++ {
				if client == 0 {
					tr.post(key(), n+1)
				} else {
					tr.pay(payment{key(), pay{fmt.Sprint(client, "/", n), key()}})
				}
				c.Pass(time.Duration(50+random.IntN(100)) * time.Millisecond)
			}
		})
	}
	return tr
}

func (tr *traffic) pay(p payment) {
	began := time.Now()
	n, err := banyan.Call(tr.c.On(tr.via), accounts.Of(p.from), p.pay, place.Once(p.ID), banyan.Timeout(30*time.Second))
	if err != nil {
		tr.t.Errorf("payment %v: %v", p, err)
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if first, ok := tr.replies[p]; ok && first != n {
		tr.t.Errorf("payment %v: the reply was %d, and is %d now", p, first, n)
	}
	tr.replies[p], tr.slowest = n, max(tr.slowest, time.Since(began))
}

func (tr *traffic) post(key string, n int) {
	switch err := place.Post(tr.c.On(tr.via), accounts.Of(key), credited{"outside", n}); {
	case err == nil:
		tr.posts++
	case !errors.Is(err, db.ErrNoQuorum) && !errors.Is(err, banyan.ErrNotDelivered):
		tr.t.Errorf("post to %s: %v", key, err)
	}
}

// check stops the traffic, repeats some payments, and compares all accounts with what was acknowledged.
func (tr *traffic) check() {
	tr.t.Helper()
	tr.stop.Store(true)
	tr.work.Wait()
	tr.c.Pass(30 * time.Second)
	senders := map[string]bool{}
	for _, p := range slices.Collect(maps.Keys(tr.replies)) {
		if !senders[p.from] && !tr.t.Failed() {
			senders[p.from] = true
			tr.pay(p)
		}
	}
	var sum statement
	for k := range accountKeys {
		s, err := banyan.Call(tr.c.On(tr.via), accounts.Of(fmt.Sprint("k", k)), audit{})
		if err != nil {
			tr.t.Fatal(err)
		}
		sum = statement{sum.Sent + s.Sent, sum.Received + s.Received, sum.Reminded + s.Reminded, sum.Payments + s.Payments, sum.Disorder + s.Disorder}
	}
	paid := len(tr.replies)
	if want := (statement{paid, paid + tr.posts, len(senders), paid, 0}); sum != want || paid == 0 {
		tr.t.Errorf("the accounts sum to %+v, want %+v", sum, want)
	}
	tr.t.Logf("%d payments, the slowest in %v", paid, tr.slowest)
}
