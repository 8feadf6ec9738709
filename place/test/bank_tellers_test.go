// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/banyan-go/banyan"
)

// This file has the clients of the bank: see bank_test.go.

// bankSharedKeys are the accounts that all tellers use.
var bankSharedKeys = []string{"s0", "s1", "s2", "s3", "s4", "s5", "s6", "s7", "s8", "s9"}

// bankTeller sends one operation at a time from one node.
type bankTeller struct {
	*bank
	node   string
	own    []string // accounts that no other teller calls
	random *rand.Rand
}

// bankOperations are chosen with equal probability. bank_transactional_test.go adds those that need its API.
var bankOperations = []func(*bankTeller){
	(*bankTeller).transfer, (*bankTeller).transfer, (*bankTeller).transfer, (*bankTeller).transfer,
	(*bankTeller).deposit, (*bankTeller).deposit, (*bankTeller).cast, (*bankTeller).gift,
	(*bankTeller).schedule, (*bankTeller).botch,
}

func newBankTeller(b *bank, node string, random *rand.Rand) *bankTeller {
	c := &bankTeller{bank: b, node: node, random: random}
	for i := range 4 {
		c.own = append(c.own, fmt.Sprint(node[:2], "/", i))
	}
	return c
}

func (c *bankTeller) run() {
	for !c.closing.Load() {
		bankOperations[c.random.IntN(len(bankOperations))](c)
		pause := 80 * time.Millisecond
		if c.random.IntN(50) == 0 { // its accounts go to sleep
			pause = 3 * time.Second
		}
		pass(time.Duration(c.random.Int64N(int64(pause))))
	}
}

func (c *bankTeller) timeout() time.Duration {
	if c.faults {
		return time.Second
	}
	return bankCallTime
}

func (c *bankTeller) ctx() context.Context { return banyan.Within(c.context(c.node), c.timeout()) }

func (c *bankTeller) amount() int { return 2 + c.random.IntN(98) }

// keys returns all accounts of this teller, in random order.
func (c *bankTeller) keys() []string {
	keys := slices.Concat(c.own, bankSharedKeys)
	c.random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return keys
}

// succeeded reports whether err is nil. Without faults it must be.
func (c *bankTeller) succeeded(id string, err error) bool {
	if err != nil && !c.faults {
		c.errorf("%s from %s failed: %v", id, c.node, err)
	}
	return err == nil
}

// record notes what the outcome of an operation promises.
func (c *bankTeller) record(id string, legs map[string]int, err error) {
	if errors.Is(err, banyan.ErrNotDelivered) {
		legs = nil
	}
	c.expect(id, legs, c.succeeded(id, err))
}

// transfer moves money over two or three accounts. Handlers that call each other in a cycle would deadlock, so a route
// has the teller's own accounts first, in any order, and then shared ones in ascending order.
func (c *bankTeller) transfer() {
	if c.faults {
		c.send()
		return
	}
	route := c.keys()[:2+c.random.IntN(2)]
	slices.SortStableFunc(route, func(a, b string) int {
		return slices.Index(bankSharedKeys, a) - slices.Index(bankSharedKeys, b)
	})
	id, amount := c.newID("transfer"), c.amount()
	legs := map[string]int{route[0]: -amount, route[1]: amount}
	if len(route) == 3 {
		legs[route[1]], legs[route[2]] = 1, amount-1
	}
	m := bankTransfer{ID: id, Out: amount, Route: route[1:], Desk: c.random.IntN(bankDesks), Reply: c.reply()}
	_, err := banyan.Call(c.ctx(), c.accounts.Of(route[0]), m)
	c.record(id, legs, err)
}

func (c *bankTeller) reply() bankReply { return bankReply(c.random.IntN(int(bankReplies))) }

func (c *bankTeller) send() {
	id, keys, amount := c.newID("send"), c.keys(), c.amount()
	_, err := banyan.Call(c.ctx(), c.accounts.Of(keys[0]), bankSend{id, bankOwed{keys[1], amount}})
	c.expect(id, map[string]int{keys[0]: -amount, keys[1]: amount}, err == nil)
}

// deposit also checks that an acknowledged write is visible at once.
func (c *bankTeller) deposit() {
	id, key, amount := c.newID("deposit"), c.keys()[0], c.amount()
	_, err := banyan.Call(c.ctx(), c.accounts.Of(key), bankDeposit{id, amount, c.reply()})
	c.record(id, map[string]int{key: amount}, err)
	if err != nil {
		return
	}
	if found, err := banyan.Call(c.ctx(), c.accounts.Of(key), bankLookup{id}); c.succeeded(id, err) && !found {
		c.errorf("%s was acknowledged, but a read of %s does not see it", id, key)
	}
}

// cast sends a burst, so that casts wait in a mailbox. A fault may lose them.
func (c *bankTeller) cast() {
	key := c.keys()[0]
	ctx, cancel := context.WithTimeout(c.context(c.node), c.timeout())
	defer cancel()
	for range 3 {
		id, amount := c.newID("cast"), c.amount()
		err := banyan.Cast(ctx, c.accounts.Of(key), bankCredit{id, amount})
		c.expect(id, map[string]int{key: amount}, c.succeeded(id, err) && !c.faults)
	}
}

func (c *bankTeller) gift() {
	if c.faults {
		c.send()
		return
	}
	id, keys, amount := c.newID("gift"), c.keys(), c.amount()
	_, err := banyan.Call(c.ctx(), c.accounts.Of(keys[0]), bankGift{id, bankOwed{keys[1], amount}})
	c.record(id, map[string]int{keys[0]: -amount, keys[1]: amount}, err)
}

func (c *bankTeller) schedule() {
	id, key, amount := c.newID("reminder"), c.keys()[0], c.amount()
	after := time.Duration(c.random.IntN(4000)) * time.Millisecond
	_, err := banyan.Call(c.ctx(), c.accounts.Of(key), bankSchedule{bankCredit{id, amount}, after})
	c.record(id, map[string]int{key: amount}, err)
}

// botch makes a handler fail. A panic also fails the deferred replies of other callers, so without faults only the
// teller's own accounts panic.
func (c *bankTeller) botch() {
	keys := c.keys()
	m := bankBotch{ID: c.newID("botch"), To: keys[1]}
	m.Panic = c.random.IntN(2) == 0 && (c.faults || slices.Contains(c.own, keys[0]))
	_, err := banyan.Call(c.ctx(), c.accounts.Of(keys[0]), m)
	want, legs := errBankDeclined, map[string]int{}
	if m.Panic {
		want = banyan.ErrDied
	} else if !c.transactional {
		legs[keys[0]] = 1
	}
	if err == nil || !c.faults && !errors.Is(err, want) {
		c.errorf("%s returned %v, want %v", m.ID, err, want)
	}
	c.expect(m.ID, legs, errors.Is(err, want))
}
