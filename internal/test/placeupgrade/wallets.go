// SPDX-License-Identifier: Apache-2.0

package placeupgrade

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

const (
	walletKeys     = 100
	watchedWallets = 6 // as in testdata/node
)

func walletKey(i int) string { return fmt.Sprint("wallet-", i%walletKeys) }

func randomVault() string { return fmt.Sprint("vault-", rand.N(40)) }

// newTransfer returns a turn of a wallet with a nested call, posts, a cast, jobs and a reminder. Its peer is the next.
func (l *Ledger) newTransfer(wallet int) *operation {
	op := l.newOperation("transfer", walletKey(wallet), delay())
	vault := randomVault()
	peer := walletKey(wallet + 1)
	op.query.Set("vault", vault)
	op.query.Set("peer", peer)
	op.query.Set("until", "0")
	op.expect(vault, ".nested")
	op.expect(peer, ".post")
	op.expect(peer, ".cast")
	op.expect("account-"+vault, ".delayed")
	op.expect(op.key, ".reminder")
	op.expect(op.key, ".job")
	op.expect(op.key, ".delayedjob")
	return op
}

func (l *Ledger) sendTransfer(n *harness.Node) bool {
	op := l.newTransfer(rand.N(walletKeys))
	switch rand.N(8) {
	case 0:
		op.query.Set("decline", "true")
	case 1, 2: // only a later repeat succeeds
		op.query.Set("until", fmt.Sprint(time.Now().Add(time.Second).UnixMilli()))
		op.faulty = true
	}
	return l.begin(n, op)
}

// sendUnkeyed sends an operation without an idempotency key to a Transactional process. After a failover, the runtime
// resends the calls.
func (l *Ledger) sendUnkeyed(n *harness.Node) bool {
	wallet := walletKey(rand.N(walletKeys))
	switch rand.N(5) {
	case 0:
		return l.send(n, "write", "mint", 0)
	case 1:
		return l.send(n, "post", wallet, 0)
	case 2:
		return l.send(n, "cast", wallet, 0)
	default:
		return l.send(n, "write", wallet, 0)
	}
}

// probeWatch changes each watched wallet, and waits until the watchers on all nodes have seen that.
func (l *Ledger) probeWatch() {
	for i := range watchedWallets {
		op := l.newTransfer(i)
		n := l.c.Nodes[i%len(l.c.Nodes)]
		if !l.begin(n, op) {
			l.c.await(func() error { return l.sendKeyed(n, op) })
		}
		l.c.await(func() error { return l.c.everywhere("watched", op.id) })
	}
}

// probePubsub publishes on each node. While the nodes are connected, all must receive each message once and in order.
func (l *Ledger) probePubsub() {
	c := l.c
	c.awaitAllListed("/present")
	for _, publisher := range c.Nodes {
		round := fmt.Sprint("round", rand.Uint64())
		c.await(func() error { // messages are lost until the publisher knows of all subscriptions
			if err := post(publisher, "/publish/"+round, new(bool)); err != nil {
				return err
			}
			return c.everywhere("received", round)
		})
		var ids []string
		for i := range 10 {
			ids = append(ids, fmt.Sprint(round, ".", i))
			c.problems.Add(post(publisher, "/publish/"+ids[i], new(bool)))
		}
		for _, id := range ids {
			c.await(func() error { return c.everywhere("received", id) })
		}
		for _, n := range c.Nodes {
			var positions []int
			for _, id := range ids {
				positions = append(positions, c.occurrences("received", n.Name, id)...)
			}
			if len(positions) != len(ids) || !slices.IsSorted(positions) {
				c.problems.Add(fmt.Errorf("%s has received the %d messages of %s as events %v",
					n.Name, len(ids), publisher.Name, positions))
			}
		}
	}
}

// checkPostOrder checks that each wallet has handled posts in the order of their sender's turns.
func (l *Ledger) checkPostOrder(stored ledgers) (problems []string) {
	for i := range walletKeys {
		var sent, handled []string
		for _, id := range stored[walletKey(i)] {
			if strings.HasPrefix(id, "t") && !strings.Contains(id, ".") {
				sent = append(sent, id)
			}
		}
		for _, id := range stored[walletKey(i+1)] {
			if transfer, ok := strings.CutSuffix(id, ".post"); ok {
				handled = append(handled, transfer)
			}
		}
		if !slices.Equal(sent, handled) {
			problems = append(problems, fmt.Sprintf("%s has posted %v, which arrived as %v", walletKey(i), sent, handled))
		}
	}
	return problems
}

// checkIndex checks that the index has one row for each wallet, with the length of its ledger.
func (l *Ledger) checkIndex(stored ledgers) []string {
	var got, want []string
	if err := post(l.c.Nodes[0], "/sizes", &got); err != nil {
		return []string{err.Error()}
	}
	for i := range walletKeys {
		if ids := stored[walletKey(i)]; len(ids) > 0 {
			want = append(want, fmt.Sprint(walletKey(i), " ", len(ids)))
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		return []string{fmt.Sprintf("the index has %q, want %q", got, want)}
	}
	return nil
}

// checkPublished checks that a node has received the message of a transfer at most once, and none that was rolled back.
// It also checks that exactly the transfers that ask for it were declined.
func (l *Ledger) checkPublished(ledgers) (problems []string) {
	for _, op := range l.keyed {
		if op.verb != "transfer" {
			continue
		}
		if op.query.Has("decline") != (op.outcome == refused) {
			problems = append(problems, fmt.Sprintf("%s was %s", op.path(), op.outcome))
		}
		for _, n := range l.c.Nodes {
			if got := len(l.c.occurrences("received", n.Name, op.id)); got > 1 || got == 1 && op.outcome == refused {
				problems = append(problems, fmt.Sprintf("%s has received %s (%s) %d times", n.Name, op.id, op.outcome, got))
			}
		}
	}
	return problems
}

// probeSchedule returns a probe for a ledger that gets an entry each second. The schedule must continue, and must not
// have run more often than it was due. It may have run less often, because missed times count as one.
func probeSchedule(key string) func(*Ledger) {
	return func(l *Ledger) {
		var before, now []string
		l.c.await(func() error { return post(l.c.Nodes[0], "/read/"+key, &before) })
		l.c.await(func() error {
			if err := post(l.c.Nodes[0], "/read/"+key, &now); err != nil || len(now) > len(before) {
				return err
			}
			return fmt.Errorf("the schedule of %s has stalled after %d runs", key, len(now))
		})
		if due := int(time.Since(l.c.created)/time.Second) + 1; len(now) > due {
			l.c.problems.Add(fmt.Errorf("the schedule of %s has run %d times, but was due at most %d times", key, len(now), due))
		}
	}
}
