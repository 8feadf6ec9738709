// SPDX-License-Identifier: Apache-2.0

package placeupgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/soak"
)

const (
	workers        = 32 // that write the cold keys and read all keys
	clientsPerNode = 4
)

// horizon is how far ahead reminders and other delayed work are set, at most. It is long enough for work to be set by
// one incarnation or build, and due on another.
const horizon = 20 * time.Second

var (
	// Clients choose among the senders at random. Each reports whether it got an answer.
	senders = []func(*Ledger, *harness.Node) bool{
		(*Ledger).sendToAccount,
		(*Ledger).sendTransfer,
		(*Ledger).sendUnkeyed,
		(*Ledger).sendEnrollOrClaim,
		(*Ledger).sendOpenOrConnect,
		(*Ledger).sendStockOrShip,
		(*Ledger).repeatRandom,
	}
	// The probes run under load, after each restart.
	probes = []func(*Ledger){(*Ledger).probeWatch, (*Ledger).probePubsub, probeSchedule("clock"), probeSchedule("sweeps")}
	// The checks run once the clients have stopped.
	checks = []check{
		(*Ledger).checkEffects,
		(*Ledger).checkPostOrder,
		(*Ledger).checkIndex,
		(*Ledger).checkPublished,
		(*Ledger).checkJournals,
		(*Ledger).checkSeats,
		(*Ledger).checkNoWorkLeft,
		(*Ledger).connectBells,
	}
)

// Ledger is the soak.Workload that uses most features of a service. Each operation has an ID of its own, and each
// effect of an acknowledged operation must be stored exactly once.
type Ledger struct {
	c     *cluster
	front []*harness.Node // the nodes that get operations

	mu    sync.Mutex
	sent  []*operation
	keyed []*operation // those of sent that have an idempotency key
	acks  map[*harness.Node]int
	tally tally
}

// tally counts the requests of operations, repeats included, and what the last audit has found.
type tally struct {
	answered    int
	unreachable int // got no response, as from a node that is down
	injected    int // failed, and asked the handler to fail
	failed      int // all others

	storedOperations, storedEffects int
}

// operation is the request POST /VERB/KEY/ID?QUERY. It is sent once, unless it is keyed.
type operation struct {
	verb, key, id string
	query         url.Values
	effects       []entry // what it adds to ledgers
	faulty        bool    // its handler fails for some time

	// Guarded by Ledger.mu:
	outcome outcome
	reply   int // of a keyed operation whose outcome is known
}

// entry is an ID in the ledger with the given key.
type entry struct{ key, id string }

type outcome int

const (
	unknown      outcome = iota // it must be stored at most once
	acknowledged                // exactly once
	refused                     // not at all
)

func (o outcome) String() string { return []string{"unknown", "acknowledged", "refused"}[o] }

func (l *Ledger) Setup(ctx context.Context, c *harness.Cluster) (soak.Setup, error) {
	ctx, abort := context.WithCancelCause(ctx)
	*l = Ledger{front: slices.Clone(c.Nodes), acks: map[*harness.Node]int{}}
	l.c = &cluster{Cluster: c, ctx: ctx, abort: abort, created: time.Now(), events: map[string][]int{}}
	const program = "github.com/banyan-go/banyan/internal/test/placeupgrade/testdata/node"
	return soak.Setup{
		Build:    []string{program},
		BuildSQL: []string{"-tags=postgres", program},
		Env:      []string{"LEDGER_LOCKS=" + c.Dir},
		Consume:  l.c.record,
		Kinds:    map[string]int{"wallet": 12, "vault": 12, "member": 12},
		Pace:     soak.Pace{Clients: 3 * clientsPerNode, Pause: 100 * time.Millisecond},
		OnReady:  l.probe,
		Close:    func() { abort(nil) },
	}, nil
}

func (l *Ledger) Operate(_ context.Context, c *soak.Client) error {
	l.c.cutOff.Store(!c.Graceful)
	l.sendRandom(l.front[rand.N(len(l.front))])
	return nil // the audit judges the outcome
}

func (l *Ledger) sendRandom(n *harness.Node) bool { return senders[rand.N(len(senders))](l, n) }

func (l *Ledger) probe(context.Context, *soak.Client) error {
	for _, p := range probes {
		p(l)
	}
	return context.Cause(l.c.ctx)
}

func (l *Ledger) Audit(ctx context.Context, c *soak.Client) error {
	// Each keyed operation is repeated until it gets a reply, so that no outcome stays unknown.
	repeating, cancel := context.WithTimeout(ctx, harness.Timeout)
	defer cancel()
	forEach(l.c, l.keyed, func(n *harness.Node, op *operation) {
		l.c.problems.Add(l.c.Await(repeating, "a reply", func(context.Context) error { return l.sendKeyed(n, op) }))
	})
	l.awaitReminders()
	l.c.await(func() error { return l.verify(c) }) // posts, jobs and workflows finish in the background
	log.Print(l.summary())
	return errors.Join(context.Cause(l.c.ctx), l.c.problems.Err())
}

// newOperation records an operation that adds its ID to the ledger of key.
func (l *Ledger) newOperation(verb, key string, after time.Duration) *operation {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := fmt.Sprint(verb[:1], len(l.sent))
	op := &operation{verb: verb, key: key, id: id, effects: []entry{{key, id}}}
	op.query = url.Values{"after": {fmt.Sprint(after.Milliseconds(), "ms")}}
	l.sent = append(l.sent, op)
	return op
}

// expect adds an effect: the operation's ID, with a suffix, in the ledger of key.
func (op *operation) expect(key, suffix string) {
	op.effects = append(op.effects, entry{key, op.id + suffix})
}

func (op *operation) path() string {
	return fmt.Sprintf("/%s/%s/%s?%s", op.verb, op.key, op.id, op.query.Encode())
}

// delay returns a random duration within the horizon.
func delay() time.Duration { return rand.N(horizon) }

// send sends an operation without an idempotency key, and reports whether it was acknowledged.
func (l *Ledger) send(n *harness.Node, verb, key string, after time.Duration) bool {
	op := l.newOperation(verb, key, after)
	var done bool
	err := post(n, op.path(), &done)
	l.recordResponse(op, err)

	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil && done:
		op.outcome = acknowledged
		l.acks[n]++
	case err != nil && strings.Contains(err.Error(), `"maybe":false`):
		op.outcome = refused
	}
	return op.outcome == acknowledged
}

// sendKeyed sends or repeats an operation whose ID is its idempotency key. The reply is the length of its ledger, so
// a second run would give another one, or 0 for a refusal.
func (l *Ledger) sendKeyed(n *harness.Node, op *operation) error {
	var reply int
	err := post(n, op.path(), &reply)
	l.recordResponse(op, err)
	if err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.acks[n]++
	switch {
	case op.outcome != unknown:
		if reply != op.reply {
			l.c.problems.Add(fmt.Errorf("%s got the reply %d, and its repeat on %s got %d", op.path(), op.reply, n.Addr, reply))
		}
	case reply == 0:
		op.outcome = refused
	default:
		op.outcome = acknowledged
		op.reply = reply
	}
	return nil
}

// recordResponse counts a request, and records a problem if a node has responded with an error that is not temporary.
func (l *Ledger) recordResponse(op *operation, err error) {
	r, failed := errors.AsType[soak.Response](err)
	if failed && !r.Temporary() && r.Status != http.StatusGatewayTimeout { // the server does not know that the path has a key
		l.c.problems.Add(fmt.Errorf("no handler returns an error, but: %v", err))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		l.tally.answered++
	case r.Status == 0:
		l.tally.unreachable++
	case op.faulty:
		l.tally.injected++
	default:
		l.tally.failed++
	}
}

// begin sends a keyed operation for the first time. From now on, clients may repeat it.
func (l *Ledger) begin(n *harness.Node, op *operation) bool {
	l.mu.Lock()
	l.keyed = append(l.keyed, op)
	l.mu.Unlock()
	return l.sendKeyed(n, op) == nil
}

// repeatRandom repeats an earlier keyed operation, whether its outcome is known or not.
func (l *Ledger) repeatRandom(n *harness.Node) bool {
	l.mu.Lock()
	earlier := l.keyed
	l.mu.Unlock()
	return len(earlier) > 0 && l.sendKeyed(n, earlier[rand.N(len(earlier))]) == nil
}

// sendToAccount sends a call, a cast or a reminder to a process that is only Saved.
func (l *Ledger) sendToAccount(n *harness.Node) bool {
	hot := fmt.Sprint("hot", rand.N(40))      // always awake
	sleepy := fmt.Sprint("idle", rand.N(600)) // mostly asleep
	other := []string{"treasury", "branch0", "branch1"}[rand.N(3)]
	switch rand.N(12) {
	case 0:
		return l.send(n, "write", other, 0)
	case 1:
		return l.send(n, "cast", []string{other, sleepy}[rand.N(2)], 0)
	case 2, 3:
		return l.send(n, "cast", hot, 0)
	case 4:
		return l.send(n, "remind", hot, delay())
	case 5:
		return l.send(n, "remind", sleepy, delay())
	case 6, 7:
		return l.send(n, "write", sleepy, 0)
	default:
		return l.send(n, "write", hot, 0)
	}
}

// forEach calls f for all items, concurrently and with all nodes in turn.
func forEach[T any](c *cluster, items []T, f func(*harness.Node, T)) {
	var work sync.WaitGroup
	for w := range workers {
		work.Go(func() {
			for i := w; i < len(items); i += workers {
				f(c.Nodes[i%len(c.Nodes)], items[i])
			}
		})
	}
	work.Wait()
}

// awaitReminders waits until all acknowledged reminders have fired. It calls no entity, since that would wake it.
func (l *Ledger) awaitReminders() {
	waiting := slices.Clone(l.sent)
	l.c.await(func() error {
		waiting = slices.DeleteFunc(waiting, func(op *operation) bool {
			return op.verb != "remind" || op.outcome != acknowledged || l.c.occurrences("fired", op.id) != nil
		})
		if len(waiting) == 0 {
			return nil
		}
		return fmt.Errorf("%d reminders have not fired, such as %s of %s", len(waiting), waiting[0].id, waiting[0].key)
	})
}

// ledgers has the IDs of each key, in the order in which they were added.
type ledgers map[string][]string

// read returns the ledgers that operations may have changed.
func (l *Ledger) read(c *soak.Client) (ledgers, error) {
	stored := ledgers{}
	for _, op := range l.sent {
		for _, e := range op.effects {
			stored[e.key] = nil
		}
	}
	var failure error
	ctx, cancel := context.WithTimeout(l.c.ctx, harness.Timeout)
	defer cancel()
	forEach(l.c, slices.Collect(maps.Keys(stored)), func(_ *harness.Node, key string) {
		ids, err := soak.Decode[[]string](c.Do(ctx, "POST /read/"+key, ""))
		l.mu.Lock()
		defer l.mu.Unlock()
		stored[key] = ids
		failure = cmp.Or(failure, err)
	})
	return stored, failure
}

// A check returns the problems that it finds in the ledgers, or in what must agree with them.
type check func(*Ledger, ledgers) []string

// verify compares all ledgers with the outcomes, and runs further checks. The clients must have stopped.
func (l *Ledger) verify(c *soak.Client) error {
	stored, err := l.read(c)
	if err != nil {
		return err
	}
	var problems []string
	for _, check := range checks {
		problems = append(problems, check(l, stored)...)
	}
	if len(problems) > 0 {
		return fmt.Errorf("%d errors, such as:\n%s", len(problems), strings.Join(problems[:min(len(problems), 20)], "\n"))
	}
	return nil
}

// checkEffects finds entries that are lost, doubled, or not the effect of any operation.
func (l *Ledger) checkEffects(stored ledgers) (problems []string) {
	counts := map[entry]int{}
	for key, ids := range stored {
		for _, id := range ids {
			counts[entry{key, id}]++
		}
	}
	l.tally.storedOperations = 0
	l.tally.storedEffects = 0
	for _, op := range l.sent {
		l.tally.storedOperations += counts[op.effects[0]]
		for _, e := range op.effects {
			l.tally.storedEffects += counts[e]
			if n := counts[e]; n > 1 || n == 0 && op.outcome == acknowledged || n == 1 && op.outcome == refused {
				problems = append(problems, fmt.Sprintf("%s (%s): %s has %s %d times", op.path(), op.outcome, e.key, e.id, n))
			}
			delete(counts, e)
		}
	}
	for e := range counts {
		problems = append(problems, fmt.Sprintf("%s has %s, which was not sent to it", e.key, e.id))
	}
	return problems
}

// summary describes the requests, the outcomes of their operations, and what the last audit has found.
func (l *Ledger) summary() string {
	outcomes := map[outcome]int{}
	for _, op := range l.sent {
		outcomes[op.outcome]++
	}
	t := l.tally
	return fmt.Sprintf("requests: %d answered, %d failed, %d failed on purpose, %d without a response; "+
		"writes: %d acknowledged, %d refused, %d unknown; stored: %d writes with %d effects",
		t.answered, t.failed, t.injected, t.unreachable,
		outcomes[acknowledged], outcomes[refused], outcomes[unknown], t.storedOperations, t.storedEffects)
}
