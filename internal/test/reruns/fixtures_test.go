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

// Wallet has an account for each tag, so that one singleton can serve many cases.
type Wallet struct{ Accounts map[string]Account }

type Account struct{ Cents, Charges, TopUps int }

type (
	Charge  struct{ Tag string }
	TopUp   struct{ Tag string }
	Gift    struct{ Tag string }
	Balance struct{ Tag string }
)

var errDeclined = errors.New("declined")

func (w *Wallet) change(tag string, by Account) Account {
	if w.Accounts == nil {
		w.Accounts = map[string]Account{}
	}
	a := w.Accounts[tag]
	w.Accounts[tag] = Account{a.Cents + by.Cents, a.Charges + by.Charges, a.TopUps + by.TopUps}
	return w.Accounts[tag]
}

func (m Charge) Call(w *Wallet, _ *banyan.Self) (Account, error) {
	if w.Accounts[m.Tag].Cents < 1 {
		return Account{}, errDeclined
	}
	return w.change(m.Tag, Account{Cents: -1, Charges: 1}), nil
}

func (m TopUp) Call(w *Wallet, _ *banyan.Self) (Account, error) {
	return w.change(m.Tag, Account{Cents: 10, TopUps: 1}), nil
}

func (m Gift) Cast(w *Wallet, self *banyan.Self) error {
	_, err := TopUp(m).Call(w, self)
	return err
}

func (m Balance) Call(w *Wallet, _ *banyan.Self) (Account, error) { return w.Accounts[m.Tag], nil }
func (Balance) ReadOnly() bool                                    { return true }

// Order runs the function that a message names.
type Order struct{ Done int }

type (
	Do         struct{ Name string }
	Read       Do
	Repeatable Do
	Posted     Do
	Reminded   Do
)

type handler func(*Order, *banyan.Self) error

var handlers sync.Map // name to handler

// handle registers a handler for the duration of a test.
func handle(t *testing.T, name string, h handler) Do {
	handlers.Store(name, h)
	t.Cleanup(func() { handlers.Delete(name) })
	return Do{name}
}

func (m Do) Call(o *Order, self *banyan.Self) (int, error) {
	h, _ := handlers.Load(m.Name)
	err := h.(handler)(o, self)
	return o.Done, err
}

func (m Read) Call(o *Order, self *banyan.Self) (int, error)       { return Do(m).Call(o, self) }
func (Read) ReadOnly() bool                                        { return true }
func (m Repeatable) Call(o *Order, self *banyan.Self) (int, error) { return Do(m).Call(o, self) }
func (Repeatable) Idempotent() bool                                { return true }
func (m Reminded) Cast(o *Order, self *banyan.Self) error          { return Posted(m).Cast(o, self) }

func (m Posted) Cast(o *Order, self *banyan.Self) error {
	_, err := Do(m).Call(o, self)
	return err
}

func init() {
	banyan.RegisterCall[Charge]("%charge")
	banyan.RegisterCall[TopUp]("%top_up")
	banyan.RegisterCall[Balance]("%balance")
	banyan.RegisterCast[Gift]("%gift")
	banyan.RegisterCall[Do]("%do")
	banyan.RegisterCall[Read]("%read")
	banyan.RegisterCall[Repeatable]("%repeatable")
	banyan.RegisterCast[Posted]("%posted")
	place.RegisterReminder[Reminded]("%reminded")
	banyan.RegisterError("declined", errDeclined)
}

func zero[T any](context.Context, *banyan.Self) (*T, error) { return new(T), nil }

var (
	wallets = place.Entities("wallet", zero[Wallet], place.Transactional(), place.Shards(1))
	orders  = place.Entities("order", zero[Order], place.Transactional(), place.Shards(1))
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectAccount(t *testing.T, ctx context.Context, w banyan.Dest[*Wallet], tag string, want Account) {
	t.Helper()
	if got, err := banyan.Call(ctx, w, Balance{tag}); err != nil || got != want {
		t.Errorf("%s: got %+v, %v; want %+v", tag, got, err, want)
	}
}

// goCall makes a call that may take a minute, and returns its result as a channel.
func goCall[Q banyan.Query[*Order, int]](ctx context.Context, to banyan.Dest[*Order], m Q, opts ...banyan.CallOption) <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := banyan.Call(ctx, to, m, append(opts, banyan.Timeout(time.Minute))...)
		done <- err
	}()
	return done
}

// remindNow has an entity set a reminder that is due at once.
func remindNow(t *testing.T, c *servicetest.Cluster, to banyan.Dest[*Order], m Do) {
	t.Helper()
	must(t, <-goCall(c.On(0), to, handle(t, "set "+m.Name, func(_ *Order, self *banyan.Self) error {
		return place.Remind(self, "now", time.Time{}, Reminded(m))
	})))
}

// memoryStore is a place.Store that survives its nodes.
type memoryStore struct {
	mu     sync.Mutex
	states map[string]place.State
	tokens map[string]uint64
}

func newMemoryStore() *memoryStore {
	return &memoryStore{states: map[string]place.State{}, tokens: map[string]uint64{}}
}

func (m *memoryStore) Load(_ context.Context, name string, token uint64) (*place.State, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if token < m.tokens[name] {
		return nil, place.ErrStale
	}
	m.tokens[name] = token
	if s, ok := m.states[name]; ok {
		return &s, nil
	}
	return nil, nil
}

func (m *memoryStore) Save(_ context.Context, name string, token uint64, s place.State) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if token != m.tokens[name] {
		return place.ErrStale
	}
	m.states[name] = s
	return nil
}

const (
	doomed   = 1 // the node that is killed
	survivor = 2
)

func topUp(ctx context.Context, w banyan.Dest[*Wallet], tag string) error {
	_, err := banyan.Call(ctx, w, TopUp{tag})
	return err
}

var paidOnce = Account{Cents: 9, Charges: 1, TopUps: 1}
