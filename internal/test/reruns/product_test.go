// SPDX-License-Identifier: Apache-2.0

package reruns_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/route"
	"github.com/banyan-go/banyan/service/servicetest"
	"github.com/banyan-go/banyan/supervisor"
	"github.com/banyan-go/banyan/task"
)

// Relay is not saved, and passes a payment on to a wallet.
type Relay struct{}

type Pay struct{ Tag string }

func (m Pay) Call(_ *Relay, self *banyan.Self) (bool, error) {
	return true, pay(self, wallets.Of(m.Tag), m.Tag)
}

func init() { banyan.RegisterCall[Pay]("%pay") }

// pay branches on a refusal. If a rerun does not get that refusal again, it charges twice.
func pay(ctx context.Context, w banyan.Dest[*Wallet], tag string) error {
	_, err := banyan.Call(ctx, w, Charge{tag})
	if errors.Is(err, errDeclined) {
		if _, err = banyan.Call(ctx, w, TopUp{tag}); err == nil {
			_, err = banyan.Call(ctx, w, Charge{tag})
		}
	}
	return err
}

var paidOnce = Account{Cents: 9, Charges: 1, TopUps: 1}

// address is one way for a turn to change a saved process.
type address struct {
	wallet func(tag string) banyan.Dest[*Wallet]
	use    func(ctx context.Context, w banyan.Dest[*Wallet], tag string) error
	// between runs after the first run, as another client.
	between func(ctx context.Context, w banyan.Dest[*Wallet], tag string) error
	want    Account
	lazy    bool // the wallet does not survive a crash of its own node
	inTurn  bool // it is covered only with self as the context
}

func byRef(use func(context.Context, banyan.Ref[*Wallet], string) error) func(context.Context, banyan.Dest[*Wallet], string) error {
	return func(ctx context.Context, w banyan.Dest[*Wallet], tag string) error {
		ref, err := w.Resolve(ctx)
		if err == nil { // wait for a singleton that is failing over
			_, err = banyan.Call(ctx, w, Balance{tag})
		}
		if err == nil {
			ref, err = w.Resolve(ctx)
		}
		if err != nil {
			return err
		}
		return use(ctx, ref, tag)
	}
}

func topUp(ctx context.Context, w banyan.Dest[*Wallet], tag string) error {
	_, err := banyan.Call(ctx, w, TopUp{tag})
	return err
}

// newAddresses returns the ways, and the declarations that they need.
func newAddresses() (map[string]address, []place.Placed) {
	var placed []place.Placed
	kind := func(name string, saving place.Option) func(string) banyan.Dest[*Wallet] {
		k := place.Entities(name, zero[Wallet], saving, place.Shards(1))
		placed = append(placed, k)
		return func(tag string) banyan.Dest[*Wallet] { return k.Of(tag) }
	}
	bank := place.Singleton("bank", zero[Wallet], place.Transactional())
	tree := place.Tree("branch", supervisor.OneForOne, place.Child(supervisor.Worker("till", zero[Wallet]), place.Transactional()))
	relays := place.Entities("relay", zero[Relay], place.Shards(1))
	stored := place.Entities("stored", zero[Wallet], place.Transactional(newMemoryStore()), place.Shards(1))
	entity := func(tag string) banyan.Dest[*Wallet] { return wallets.Of(tag) }
	inStore := func(tag string) banyan.Dest[*Wallet] { return stored.Of(tag) }
	singleton := func(string) banyan.Dest[*Wallet] { return bank }
	child := func(string) banyan.Dest[*Wallet] { return place.To[*Wallet](tree, "till") }
	payRef := byRef(func(ctx context.Context, ref banyan.Ref[*Wallet], tag string) error { return pay(ctx, ref, tag) })
	here := func(ctx context.Context) place.Remote { return place.At(banyan.NodeOf(ctx).Name()) }
	toppedUp := Account{Cents: 10, TopUps: 1}

	list := map[string]address{
		"entity":           {wallet: entity, use: pay, want: paidOnce},
		"singleton":        {wallet: singleton, use: pay, want: paidOnce},
		"child":            {wallet: child, use: pay, want: paidOnce},
		"Saved":            {wallet: kind("saved", place.Saved()), use: pay, want: paidOnce},
		"SavedEvery":       {wallet: kind("every", place.SavedEvery(time.Hour)), use: pay, want: paidOnce, lazy: true},
		"SavedOnMove":      {wallet: kind("onmove", place.SavedOnMove()), use: payRef, want: paidOnce, lazy: true},
		"Store":            {wallet: inStore, use: pay, want: paidOnce},
		"Ref of entity":    {wallet: entity, use: payRef, want: paidOnce},
		"Ref of singleton": {wallet: singleton, use: payRef, want: paidOnce},
		"Ref of child":     {wallet: child, use: payRef, want: paidOnce},
		"router": {wallet: entity, want: paidOnce, use: byRef(func(ctx context.Context, ref banyan.Ref[*Wallet], tag string) error {
			return pay(ctx, route.New(banyan.NodeOf(ctx), banyan.Refs(ref)), tag)
		})},
		"CallAll": {wallet: entity, want: toppedUp, use: byRef(func(ctx context.Context, ref banyan.Ref[*Wallet], tag string) (err error) {
			for r := range banyan.CallAll(ctx, banyan.Refs(ref), TopUp{tag}) {
				err = r.Err
			}
			return err
		})},
		"unsaved relay": {wallet: entity, want: paidOnce, use: func(ctx context.Context, _ banyan.Dest[*Wallet], tag string) error {
			_, err := banyan.Call(ctx, relays.Of(tag), Pay{tag})
			return err
		}},
		"cast": {wallet: entity, want: toppedUp, inTurn: true, use: func(ctx context.Context, w banyan.Dest[*Wallet], tag string) error {
			err := banyan.Cast(ctx, w, Gift{tag})
			if err == nil { // this releases the cast
				_, err = banyan.Call(ctx, w, Balance{tag})
			}
			return err
		}},
		"post": {wallet: entity, want: toppedUp, use: func(ctx context.Context, w banyan.Dest[*Wallet], tag string) error {
			return place.Post(ctx, w, Gift{tag})
		}},
		"Kind.Delete": {wallet: entity, between: topUp, want: toppedUp, use: func(ctx context.Context, _ banyan.Dest[*Wallet], tag string) error {
			return wallets.Delete(ctx, tag)
		}},
		"Kind.Delete in Store": {wallet: inStore, between: topUp, want: toppedUp, use: func(ctx context.Context, _ banyan.Dest[*Wallet], tag string) error {
			return stored.Delete(ctx, tag)
		}},
		"Remote.Delete": {wallet: entity, between: topUp, want: toppedUp, use: func(ctx context.Context, _ banyan.Dest[*Wallet], tag string) error {
			return here(ctx).Delete(ctx, "wallet", tag)
		}},
		"Remote.Set": {wallet: entity, between: topUp, want: toppedUp, use: func(ctx context.Context, _ banyan.Dest[*Wallet], tag string) error {
			_, err := here(ctx).Set(ctx, "wallet", tag, []byte(`{}`), place.AnyVersion)
			return err
		}},
	}
	return list, append(placed, wallets, bank, tree, relays, stored)
}

// contexts are the ways in which a handler can get a context for its calls.
var contexts = map[string]func(*banyan.Self, func(context.Context) error) error{
	"self":         func(self *banyan.Self, f func(context.Context) error) error { return f(self) },
	"self.Context": func(self *banyan.Self, f func(context.Context) error) error { return f(self.Context()) },
	"goroutine": func(self *banyan.Self, f func(context.Context) error) error {
		ctx, cancel := context.WithCancel(self)
		defer cancel()
		var done banyan.Latch
		result := make(chan error, 1)
		go func() {
			result <- f(ctx)
			done.Open()
		}()
		if err := done.Wait(self); err != nil {
			return err
		}
		return <-result
	},
	"task": func(self *banyan.Self, f func(context.Context) error) error {
		job, err := task.Async(self, func(ctx context.Context) (bool, error) { return true, f(ctx) })
		if err == nil {
			_, err = job.Await(self)
		}
		return err
	},
}

// start is one way for a turn to begin. begin returns a channel with the result, or nil if nobody waits for one.
type start struct {
	begin              func(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) <-chan error
	readOnly, deferred bool
	entityOnly         bool
	notChild           bool
	notSaved           bool // with Saved, nothing runs the turn again
}

const (
	doomed   = 1 // the node that is killed
	survivor = 2
)

func plainCall(_ *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) <-chan error {
	return goCall(c.On(0), to, m)
}

func onceCall(_ *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) <-chan error {
	return goCall(c.On(0), to, m, place.Once("key"))
}

var front = place.Entities("front", zero[Order], place.Transactional(), place.Shards(1))

var starts = map[string]start{
	"call":          {begin: plainCall, notSaved: true},
	"Once":          {begin: onceCall},
	"deferred":      {begin: plainCall, deferred: true, notSaved: true},
	"deferred Once": {begin: onceCall, deferred: true},
	"ReadOnly": {readOnly: true, notSaved: true, begin: func(_ *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) <-chan error {
		return goCall(c.On(0), to, Read(m))
	}},
	"Idempotent": {begin: func(_ *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) <-chan error {
		return goCall(c.On(0), to, Repeatable(m))
	}},
	"client": {notSaved: true, notChild: true, begin: func(_ *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) <-chan error {
		return goCall(c.Dial(fmt.Sprintf("%x@sim", m.Name)), to, m)
	}},
	"nested": {begin: func(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) <-chan error {
		return goCall(c.On(0), front.Of(m.Name), handle(t, "front "+m.Name, func(_ *Order, self *banyan.Self) error {
			_, err := banyan.Call(self, to, m)
			return err
		}))
	}},
	"post": {notChild: true, begin: func(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) <-chan error {
		must(t, place.Post(c.On(0), to, Posted(m)))
		return nil
	}},
	"reminder": {entityOnly: true, begin: func(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) <-chan error {
		remindNow(t, c, to, m)
		return nil
	}},
	"repeating reminder": {entityOnly: true, begin: func(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) <-chan error {
		must(t, <-goCall(c.On(0), to, handle(t, "set "+m.Name, func(_ *Order, self *banyan.Self) error {
			return place.RemindEvery(self, "every", time.Second, Reminded(m))
		})))
		return nil
	}},
}

// rerun is one start on one process. Its handler uses every address with every context.
type rerun struct {
	name string
	start
	to   banyan.Dest[*Order]
	uses map[string]address // by tag

	mu      sync.Mutex
	turnIDs []string
	results []error
	done    <-chan error
}

func (r *rerun) tag(address, context string) string { return r.name + "/" + address + "/" + context }

// finishRun records the result of a run. The first one does not return before its node is killed.
func (r *rerun) finishRun(ctx context.Context, err error) error {
	r.mu.Lock()
	r.results = append(r.results, err)
	first := len(r.results) == 1
	r.mu.Unlock()
	if first {
		return new(banyan.Latch).Wait(ctx)
	}
	return err
}

func (r *rerun) runs() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.results)
}

func (r *rerun) handler(addresses map[string]address) handler {
	r.uses = map[string]address{}
	byContext := map[string]func(context.Context) error{}
	for _, how := range slices.Sorted(maps.Keys(contexts)) {
		var tags []string
		for _, name := range slices.Sorted(maps.Keys(addresses)) {
			a := addresses[name]
			if a.inTurn && (how != "self" || r.deferred) || r.deferred && how != "self" || r.readOnly && name == "post" && how == "self" {
				continue
			}
			r.uses[r.tag(name, how)], tags = a, append(tags, r.tag(name, how))
		}
		byContext[how] = func(ctx context.Context) error {
			for _, tag := range tags {
				if err := r.uses[tag].use(ctx, r.uses[tag].wallet(tag), tag); err != nil {
					return fmt.Errorf("%s: %w", tag, err)
				}
			}
			return nil
		}
	}
	return func(o *Order, self *banyan.Self) (err error) {
		r.mu.Lock()
		r.turnIDs = append(r.turnIDs, place.TurnID(self))
		r.mu.Unlock()
		if r.deferred {
			later := banyan.Defer[int](self)
			self.Go(func(ctx context.Context) error {
				if err := r.finishRun(ctx, byContext["self"](ctx)); err != nil {
					_ = later.Fail(err)
				} else {
					_ = later.Reply(1)
				}
				return nil
			})
			return nil
		}
		for _, how := range slices.Sorted(maps.Keys(contexts)) {
			err = errors.Join(err, contexts[how](self, byContext[how]))
		}
		if !r.readOnly && r.entityOnly {
			err = errors.Join(err, place.Remind(self, "every", time.Time{}, nil))
		}
		return r.finishRun(context.WithoutCancel(self), err)
	}
}

// TestEveryRerunRepeatsNothing kills a node when turns of every start have changed saved processes in every way, and
// none of them has committed.
func TestEveryRerunRepeatsNothing(t *testing.T) {
	needs.Time(t)
	t.Run("callees survive", func(t *testing.T) { testReruns(t, survivor) })
	t.Run("callees fail over", func(t *testing.T) { testReruns(t, doomed) })
}

func testReruns(t *testing.T, calleeNode int) {
	addresses, callees := newAddresses()
	maps.DeleteFunc(addresses, func(_ string, a address) bool { return a.lazy && calleeNode == doomed })
	savedOrders := place.Entities("savedorder", zero[Order], place.Saved(), place.Shards(1))
	callers := []place.Placed{orders, savedOrders}
	var reruns []*rerun
	for i, name := range slices.Sorted(maps.Keys(starts)) {
		s := starts[name]
		add := func(process string, to banyan.Dest[*Order]) {
			reruns = append(reruns, &rerun{name: name + " to " + process, start: s, to: to})
		}
		add("entity", orders.Of(name))
		if !s.notSaved {
			add("Saved", savedOrders.Of(name))
		}
		if !s.entityOnly {
			single := place.Singleton(fmt.Sprint("single", i), zero[Order], place.Transactional())
			callers = append(callers, single)
			add("singleton", single)
		}
		if !s.entityOnly && !s.notChild {
			tree := place.Tree(fmt.Sprint("tree", i), supervisor.OneForOne, place.Child(supervisor.Worker("order", zero[Order]), place.Transactional()))
			callers = append(callers, tree)
			add("child", place.To[*Order](tree, "order"))
		}
	}
	servicetest.Run(t, 3, func(c *servicetest.Cluster) {
		c.Pass(5 * time.Second)
		moveAll(t, c, callers, doomed)
		moveAll(t, c, callees, calleeNode)
		moveAll(t, c, []place.Placed{front}, 0)
		for _, r := range reruns {
			r.done = r.begin(t, c, r.to, handle(t, r.name, r.handler(addresses)))
		}
		awaitRuns(t, c, reruns, 1)
		forEachUse(reruns, func(tag string, a address) {
			if a.between != nil {
				must(t, a.between(c.On(0), a.wallet(tag), tag))
			}
		})
		c.Kill(doomed)
		awaitRuns(t, c, reruns, 2)
		c.Pass(5 * time.Second) // for posts
		ids := map[string]bool{}
		for _, r := range reruns {
			if r.done != nil {
				r.results = append(r.results, <-r.done)
			}
			if err := errors.Join(r.results...); err != nil {
				t.Errorf("%s: %v", r.name, err)
			}
			if id := r.turnIDs[0]; len(r.turnIDs) != 2 || r.turnIDs[1] != id || ids[id] {
				t.Errorf("%s: got turn ids %q, want the same twice, and no other turn's", r.name, r.turnIDs)
			}
			ids[r.turnIDs[0]] = true
		}
		cases := 0
		forEachUse(reruns, func(tag string, a address) {
			expectAccount(t, c.On(0), a.wallet(tag), tag, a.want)
			cases++
		})
		t.Logf("%d turns, %d cases", len(reruns), cases)
	}, slices.Concat(callers, callees, []place.Placed{front})...)
}

func forEachUse(reruns []*rerun, f func(tag string, a address)) {
	for _, r := range reruns {
		for tag, a := range r.uses {
			f(tag, a)
		}
	}
}

func moveAll(t *testing.T, c *servicetest.Cluster, placed []place.Placed, node int) {
	t.Helper()
	for _, p := range placed {
		//lint:ignore SA1019 Remote.Move would add the commit of an audit record to the schedule
		must(t, c.Service(0).Placer.Move(c.On(0), p.(interface{ Name() string }).Name(), c.Service(node).Node.Name()))
	}
}

func awaitRuns(t *testing.T, c *servicetest.Cluster, reruns []*rerun, want int) {
	t.Helper()
	began := time.Now()
	for _, r := range reruns {
		for r.runs() < want {
			if c.Pass(50 * time.Millisecond); time.Since(began) > 30*time.Second {
				t.Fatalf("%s has run %d times, want %d", r.name, r.runs(), want)
			}
		}
	}
}
