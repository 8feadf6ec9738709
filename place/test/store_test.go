// SPDX-License-Identifier: Apache-2.0

package place_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/place"
)

// memory is a Store for tests: it counts, and fails on request.
type memory struct {
	mu      sync.Mutex
	token   uint64
	state   *place.State
	saves   int
	refused int
	before  func(ctx context.Context) error // of each Save
}

func (m *memory) Load(_ context.Context, _ string, token uint64) (*place.State, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if token < m.token {
		return nil, place.ErrStale
	}
	m.token = token
	return m.state, nil
}

func (m *memory) Save(ctx context.Context, _ string, token uint64, s place.State) error {
	m.mu.Lock()
	before := m.before
	m.mu.Unlock()
	if before != nil {
		if err := before(ctx); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if token != m.token {
		m.refused++
		return place.ErrStale
	}
	m.saves++
	m.state = &s
	return nil
}

func (m *memory) failWith(f func(ctx context.Context) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.before = f
}

func (m *memory) seen() (saves int, s place.State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state != nil {
		s = *m.state
	}
	return m.saves, s
}

// stock is a state with a map, which is encoded in another order each time.
type stock struct {
	Pieces map[string]int
	Sold   int
}

func newStock(context.Context, *banyan.Self) (*stock, error) {
	return &stock{Pieces: map[string]int{}}, nil
}

type add struct {
	What string
	N    int
}

func (m add) Call(s *stock, _ *banyan.Self) (int, error) {
	if m.N != 0 {
		s.Pieces[m.What] += m.N
	}
	return s.Pieces[m.What], nil
}

// secret is a state that has a form of its own.
type secret struct{ text string }

func newSecret(context.Context, *banyan.Self) (*secret, error) { return &secret{"new"}, nil }

func (s *secret) Snapshot() (int, []byte, error) { return 3, []byte("sealed " + s.text), nil }

func (s *secret) Restore(version int, data []byte) error {
	text, ok := strings.CutPrefix(string(data), "sealed ")
	if !ok || version != 3 {
		return errors.New("the seal is broken")
	}
	s.text = text
	return nil
}

type write struct{ Text string }

func init() {
	banyan.RegisterCall[add]("%stock_add")
	banyan.RegisterCall[write]("%secret_write")
	banyan.RegisterCall[look]("%mirror_look")
	banyan.RegisterCast[letter]("%inbox_letter")
	banyan.RegisterCall[letters]("%inbox_letters")
}

func (m write) Call(s *secret, _ *banyan.Self) (string, error) {
	was := s.text
	if m.Text != "" {
		s.text = m.Text
	}
	return was, nil
}

// single is a node that takes part alone.
type single struct {
	*shop
	ctx context.Context
}

// withSingle runs f on one node with a database from db.Open. It calls f as soon as package place has started.
func withSingle(t *testing.T, f func(*single), placed ...place.Placed) {
	t.Helper()
	withShop(t, 1, func(s *shop) {
		s.redeclareOn(three[0], placed...)
		f(&single{s, s.On(0)})
		s.Service(0).Placer.Close() // servicetest closes it again, which must have no effect
	}, databases(func(context.Context, *banyan.Node, db.Options) (*db.DB, error) { return db.Open("") }))
}

func ask[S, R any, Q banyan.Query[S, R]](t *testing.T, s *single, to *place.Single[S], q Q) R {
	t.Helper()
	r, err := banyan.Call(s.ctx, to, q)
	if err != nil {
		t.Errorf("%+v: %v", q, err)
	}
	return r
}

// TestSavedCosts: a call that changes the state is one save, one that does not is none.
func TestSavedCosts(t *testing.T) {
	m := &memory{}
	store := place.Singleton("stock", newStock, place.Saved(m))
	withSingle(t, func(s *single) {
		for _, what := range []string{"nuts", "bolts", "nails", "screws", "hooks", "rings"} {
			ask(t, s, store, add{what, 1})
		}
		if n, _ := m.seen(); n != 6 {
			t.Errorf("6 changes took %d saves", n)
		}
		for range 20 {
			ask(t, s, store, add{What: "nuts"})
		}
		if n, _ := m.seen(); n != 6 {
			t.Errorf("20 looks took %d saves", n-6)
		}
	}, store)
}

// kill ends the process of a singleton, as a supervisor does with one that does not stop.
func kill[S any](t *testing.T, s *single, to *place.Single[S]) {
	t.Helper()
	ref, err := to.Resolve(s.ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := banyan.SendExit(s.ctx, ref.PID(), banyan.ErrKill); err != nil {
		t.Error(err)
	}
}

// TestOwnForm: Snapshot and Restore are used where the state has them.
func TestOwnForm(t *testing.T) {
	m := &memory{}
	diary := place.Singleton("diary", newSecret, place.Saved(m))
	withSingle(t, func(s *single) {
		if was := ask(t, s, diary, write{"hidden"}); was != "new" {
			t.Errorf("at first it is %q", was)
		}
		if _, saved := m.seen(); saved.Version != 3 || string(saved.Data) != "sealed hidden" {
			t.Errorf("%d %q is saved", saved.Version, saved.Data)
		}
		kill(t, s, diary)
		if was := ask(t, s, diary, write{}); was != "hidden" {
			t.Errorf("after a restart it is %q", was)
		}
	}, diary)
}

// TestUnreadableStays: a state that this program cannot read is not overwritten, and the callers hear of an error.
func TestUnreadableStays(t *testing.T) {
	odd := place.State{Version: 9, Data: []byte("of a later program")}
	m, f := &memory{state: &odd}, &memory{state: &odd}
	diary, store := place.Singleton("diary", newSecret, place.Saved(m)), place.Singleton("stock", newStock, place.Saved(f))
	withSingle(t, func(s *single) {
		if _, err := banyan.Call(s.ctx, diary, write{"x"}); !errors.Is(err, banyan.ErrNotDelivered) {
			t.Errorf("its own form: %v", err)
		}
		if _, err := banyan.Call(s.ctx, store, add{"nuts", 1}); !errors.Is(err, banyan.ErrNotDelivered) {
			t.Errorf("fields: %v", err)
		}
		for _, m := range []*memory{m, f} {
			if n, now := m.seen(); n != 0 || string(now.Data) != string(odd.Data) {
				t.Errorf("%d saves; now it is %q", n, now.Data)
			}
		}
	}, diary, store)
}

// TestKilledWhileSaving: what a killed process was still saving does not replace what its successor has answered.
func TestKilledWhileSaving(t *testing.T) {
	m := &memory{}
	store := place.Singleton("stock", newStock, place.Saved(m))
	withSingle(t, func(s *single) {
		ask(t, s, store, add{"nuts", 1})
		saving := make(chan struct{})
		first := true
		m.failWith(func(context.Context) error { // it does not look at its context, and comes late
			m.mu.Lock()
			if !first {
				m.mu.Unlock()
				return nil
			}
			first = false
			m.mu.Unlock()
			close(saving)
			pass(300 * time.Millisecond)
			return nil
		})
		failed := make(chan error)
		go func() {
			_, err := banyan.Call(s.ctx, store, add{"nuts", 10})
			failed <- err
		}()
		<-saving
		kill(t, s, store)
		if err := <-failed; !errors.Is(err, banyan.ErrDied) {
			t.Errorf("the call that was being saved: %v", err)
		}
		answered := ask(t, s, store, add{"nuts", 100})
		pass(time.Second)
		kill(t, s, store)
		if n := ask(t, s, store, add{What: "nuts"}); n != answered {
			t.Errorf("%d were answered, %d are there", answered, n)
		}
	}, store)
}

// TestBadStore: a store that panics, fails or hangs ends the process whose state it has not saved, and nothing else.
// Its caller hears of it.
func TestBadStore(t *testing.T) {
	for _, c := range []struct {
		what string
		do   func(ctx context.Context) error
	}{
		{"panics", func(context.Context) error { panic("no disk") }},
		{"fails", func(context.Context) error { return errors.New("no disk") }},
		{"hangs", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }},
		{"hangs for long", func(context.Context) error { pass(20 * time.Second); return errors.New("too late") }},
	} {
		t.Run(c.what, func(t *testing.T) {
			m := &memory{}
			store := place.Singleton("stock", newStock, place.Saved(m))
			withSingle(t, func(s *single) {
				ask(t, s, store, add{"nuts", 1})
				m.failWith(c.do)
				if n, err := banyan.Call(s.ctx, store, add{"nuts", 1}, banyan.Timeout(time.Minute)); !errors.Is(err, banyan.ErrDied) {
					t.Errorf("%d, %v", n, err)
				}
				m.failWith(nil)
				pass(30 * time.Second)
				if n := ask(t, s, store, add{"nuts", 1}); n != 2 {
					t.Errorf("afterwards there are %d", n)
				}
			}, store)
		})
	}
}

// TestStuckConstructor: a constructor that waits for ever holds up neither a drain nor Close.
func TestStuckConstructor(t *testing.T) {
	withSingle(t, func(s *single) {
		begun := make(chan struct{}, 100)
		stuck := place.Singleton("stuck", func(ctx context.Context, _ *banyan.Self) (*stock, error) {
			begun <- struct{}{}
			<-ctx.Done()
			return nil, ctx.Err()
		}, place.Unsaved())
		s.redeclareOn(three[0], stuck)
		<-begun
		began := time.Now()
		s.Service(0).Placer.Close()
		if took := time.Since(began); took > time.Second {
			t.Errorf("Close took %v", took)
		}
	})
}

// TestFailingConstructor: the others get their turn, however long each try takes; it is not asked in a hurry.
func TestFailingConstructor(t *testing.T) {
	needs.Time(t)
	var mu sync.Mutex
	on := map[banyan.Atom]int{}
	picky := place.Singleton("picky", func(_ context.Context, self *banyan.Self) (*till, error) {
		node := self.Node().Name()
		mu.Lock()
		on[node]++
		mu.Unlock()
		if node != "n2@sim" {
			pass(2 * time.Second)
			return nil, errors.New("not here")
		}
		return &till{where: node}, nil
	}, place.Unsaved(), place.Prefer("n0@sim", "n1@sim"))
	withShop(t, 3, func(s *shop) {
		pass(30 * time.Second)
		if r, err := s.pay("n0@sim", picky, 1); err != nil || r.Where != "n2@sim" {
			t.Errorf("%+v, %v; tries %v", r, err, on)
		}
	}, picky)
}

// TestCallItself: a singleton that calls itself hears at once that it must not.
func TestCallItself(t *testing.T) {
	withSingle(t, func(s *single) {
		began := time.Now()
		_, err := banyan.Call(s.ctx, narcissus, look{})
		if took := time.Since(began); !errors.Is(err, banyan.ErrCallingSelf) || took > 2*time.Second {
			t.Errorf("%v after %v", err, took)
		}
	}, narcissus)
}

type mirror struct{}

type look struct{}

func (look) Call(_ *mirror, self *banyan.Self) (int, error) {
	return banyan.Call(self, narcissus, look{})
}

var narcissus *place.Single[*mirror]

func init() {
	narcissus = place.Singleton("narcissus", func(context.Context, *banyan.Self) (*mirror, error) { return &mirror{}, nil }, place.Unsaved())
}

// TestNobodyThere: without a deadline a message whose process cannot be reached is given up after five seconds, calls
// and casts alike. The cast goes to one that no node may run: any start would take it into its mailbox.
func TestNobodyThere(t *testing.T) {
	never := place.Singleton("never", func(context.Context, *banyan.Self) (*till, error) { return nil, errors.New("not today") }, place.Unsaved())
	nowhere := place.Singleton("nowhere", newTill, place.Unsaved(), place.Role("of no node"))
	withSingle(t, func(s *single) {
		began := time.Now()
		_, err := banyan.Call(s.ctx, never, pay{1, 1}) // while its starts fail
		if took := time.Since(began); !errors.Is(err, banyan.ErrNotDelivered) || took > 6*time.Second {
			t.Errorf("a call: %v after %v", err, took)
		}
		began = time.Now()
		_, err = banyan.Call(s.ctx, never, pay{1, 1}, banyan.Timeout(200*time.Millisecond))
		if took := time.Since(began); !errors.Is(err, banyan.ErrNotDelivered) || took > 300*time.Millisecond {
			t.Errorf("a call with a time of its own: %v after %v", err, took)
		}
		began = time.Now()
		err = banyan.Cast(s.ctx, nowhere, crash{})
		if took := time.Since(began); !errors.Is(err, banyan.ErrNotDelivered) || took > 6*time.Second {
			t.Errorf("a cast: %v after %v", err, took)
		}
	}, never, nowhere)
}

// TestMessagesDuringAStart: a cast does not wait for the constructor, which may itself wait for the sender. If the
// start fails, the cast is counted as lost, and a call goes to the next start.
func TestMessagesDuringAStart(t *testing.T) {
	withSingle(t, func(s *single) {
		began, outcome := make(chan struct{}), make(chan error)
		slow := place.Singleton("slow", func(context.Context, *banyan.Self) (*inbox, error) {
			began <- struct{}{}
			return &inbox{}, <-outcome
		}, place.Unsaved())
		s.redeclareOn(three[0], slow)
		cast := func(m letter) {
			t.Helper()
			if err := banyan.Cast(s.ctx, slow, m); err != nil {
				t.Errorf("%s: %v", m.Text, err)
			}
		}
		<-began
		cast(letter{"to the start that fails"})
		var calls sync.WaitGroup
		calls.Go(func() { ask(t, s, slow, letters{}) })
		synctest.Wait()
		outcome <- errors.New("not today")
		<-began
		cast(letter{"to the next start"})
		outcome <- nil
		calls.Wait()
		if got := ask(t, s, slow, letters{}); !slices.Equal(got, []string{"to the next start"}) {
			t.Errorf("it has handled %q", got)
		}
		if lost := s.Service(0).Node.Stats().DeadLetters; lost == 0 {
			t.Error("the lost cast is not counted")
		}
	})
}

type inbox struct{ texts []string }

type letter struct{ Text string }

func (m letter) Cast(b *inbox, _ *banyan.Self) error {
	b.texts = append(b.texts, m.Text)
	return nil
}

type letters struct{}

func (letters) Call(b *inbox, _ *banyan.Self) ([]string, error) { return b.texts, nil }

// TestCutFromHolder: a node that cannot reach the holder, while others can, does not try for ever.
func TestCutFromHolder(t *testing.T) {
	needs.Time(t)
	withShop(t, 3, func(s *shop) {
		r, err := s.pay("n0@sim", drawer, 1)
		if err != nil {
			t.Fatal(err)
		}
		from := "n0@sim"
		if r.Where == "n0@sim" {
			from = "n1@sim"
		}
		s.Sim.Partition(from, string(r.Where))
		pass(10 * time.Second)
		began := time.Now()
		err = banyan.Cast(s.ctx(from), drawer, crash{})
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("a cast: %v after %v", err, took)
		}
		s.Sim.HealAll()
	}, drawer)
}
