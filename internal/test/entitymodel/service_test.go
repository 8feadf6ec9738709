// SPDX-License-Identifier: Apache-2.0

package entitymodel

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// This file is the service under test. It has two builds, which differ in the type parameter B: the newer one has a
// further field in its state and its messages, and an index.

type (
	oldBuild struct{}
	newBuild struct{ Channel string }
)

type Account[B any] struct {
	Ledger
	Extra B
}

type Ledger struct {
	Incarnation string // the first operation since the last deletion
	Turns, Sum  int
	Seat        int // unique, unless it is 0
	Items       place.Map[int, Item]
}

type Item struct{ Value *int }

func (l *Ledger) result() Result { return Result{l.Incarnation, l.Turns, l.Sum} }

func (l *Ledger) items() (items map[int]int, sum int) {
	items = map[int]int{}
	for slot, item := range l.Items.All() {
		items[slot], sum = *item.Value, sum+*item.Value
	}
	return items, sum
}

// Op is the content of a call, a post or a reminder. The id of what it causes is its own with a suffix.
type Op struct {
	ID          string
	Slot, Value int // Value 0 deletes the slot, and -1 clears the map
	Seat        int // to take; 0 keeps the seat, and -1 gives it up
	Fail, Erase bool
	Remind, Pay bool

	To    string // the receiver of a post, or hubKey
	Hops  int
	Delay bool

	From       string // of a post
	FromResult Result
	Due        time.Time // of a reminder
}

const (
	hubKey = "*"

	postSuffix, reminderSuffix, paymentSuffix, topUpSuffix = ">", "@", "/", "+"
)

type Result struct {
	Incarnation string
	Turns, Sum  int
}

// Turn is an element of the history.
type Turn struct {
	Key      string
	Op       Op
	Result   Result
	At       time.Time
	Recorded time.Time // when its job first ran
}

type (
	Call[B any] struct {
		Op    Op
		Extra B
	}
	Post[B any]     Call[B]
	Reminder[B any] Call[B]

	Hub     struct{ Turns int }
	HubCall struct{ Op Op }
	HubPost HubCall

	Wallet struct{ Turns, Credit int }
	Spend  struct{ ID string }
	TopUp  struct{ ID string }
)

var (
	errRefused  = errors.New("refused by the handler")
	errNoCredit = errors.New("no credit")
)

// history is that of the running seed.
var history struct {
	sync.Mutex
	byJob    map[string]Turn
	consumed map[string][]logged // by key
	batches  int                 // calls of the consumer
}

var record = place.Jobs("record", func(ctx context.Context, t Turn) error {
	history.Lock()
	defer history.Unlock()
	if _, repeat := history.byJob[place.JobID(ctx)]; !repeat {
		t.Recorded = time.Now()
		history.byJob[place.JobID(ctx)] = t
	}
	return nil
})

func recordTurn(self *banyan.Self, key string, op Op, r Result) error {
	return record.Add(self, Turn{Key: key, Op: op, Result: r, At: time.Now()})
}

// build is what clients need of one build, without its types.
type build struct {
	kind interface {
		place.Placed
		Where(context.Context, string) (banyan.Atom, error)
		Move(context.Context, int, banyan.Atom) error
		ShardOf(string) int
		Delete(context.Context, string) error
		Count(context.Context) (int, error)
		Keys(context.Context, string) iter.Seq2[string, error]
	}
	bySeat *place.UniqueIndex[int]
	call   func(context.Context, string, Op, ...banyan.CallOption) (Result, error)
	post   func(context.Context, string, Op, ...place.PostOption) error
	remind func(*banyan.Self, Op) error
	peek   func(context.Context, string) (*Ledger, error)
	watch  func(context.Context, string) iter.Seq[*Ledger]
}

var (
	older, newer *build

	bySum = place.Index("sum", func(a *Account[newBuild]) (int, bool) {
		items, sum := a.items()
		return sum, len(items) > 0
	})
	wallets *place.Kind[*Wallet]
	hub     *place.Single[*Hub]
)

func zero[T any](context.Context, *banyan.Self) (*T, error) { return new(T), nil }

func init() {
	older, newer = declare(oldBuild{}), declare(newBuild{"web"}, bySum)
	wallets = place.Entities("wallet", zero[Wallet], place.Transactional(), place.Shards(2))
	hub = place.Singleton("hub", zero[Hub], place.Transactional())
	banyan.RegisterCall[Spend]("%spend")
	banyan.RegisterCall[TopUp]("%top_up")
	banyan.RegisterCall[HubCall]("%hub_call")
	banyan.RegisterCast[HubPost]("%hub_post")
	banyan.RegisterError("refused", errRefused)
	banyan.RegisterError("no_credit", errNoCredit)
}

func declare[B any](extra B, opts ...place.Option) *build {
	banyan.RegisterCall[Call[B]]("%call")
	banyan.RegisterCast[Post[B]]("%post")
	place.RegisterReminder[Reminder[B]]("%reminder")
	bySeat := place.Unique("seat", func(a *Account[B]) (int, bool) { return a.Seat, a.Seat != 0 })
	// Nothing is old enough to expire, unless a clock is wrong.
	k := place.Entities("account", zero[Account[B]], append(opts, place.Transactional(), place.Shards(4), journal, bySeat,
		place.Idle(1500*time.Millisecond), place.ExpireAfter(30*time.Minute))...)
	return &build{
		kind:   k,
		bySeat: bySeat,
		call: func(ctx context.Context, key string, op Op, opts ...banyan.CallOption) (Result, error) {
			return banyan.Call(ctx, k.Of(key), Call[B]{op, extra}, opts...)
		},
		post: func(ctx context.Context, key string, op Op, opts ...place.PostOption) error {
			return place.Post(ctx, k.Of(key), Post[B]{op, extra}, opts...)
		},
		remind: func(self *banyan.Self, op Op) error { return place.Remind(self, op.ID, op.Due, Reminder[B]{op, extra}) },
		peek: func(ctx context.Context, key string) (*Ledger, error) {
			a, found, err := k.Peek(ctx, key)
			if !found {
				return nil, err
			}
			return &a.Ledger, err
		},
		watch: func(ctx context.Context, key string) iter.Seq[*Ledger] {
			return func(yield func(*Ledger) bool) {
				for a, err := range k.Watch(ctx, key) {
					if a == nil {
						a = &Account[B]{}
					}
					if err != nil || !yield(&a.Ledger) {
						return
					}
				}
			}
		},
	}
}

// buildOf returns the build that the node of ctx runs.
func buildOf(ctx context.Context) *build {
	if _, err := older.kind.Where(ctx, "k"); errors.Is(err, place.ErrNotStarted) {
		return newer
	}
	return older
}

func (m Call[B]) Call(a *Account[B], self *banyan.Self) (Result, error) {
	a.Extra = m.Extra
	return a.apply(self, m.Op)
}

func (m Post[B]) Cast(a *Account[B], self *banyan.Self) error {
	_, err := a.apply(self, m.Op)
	return err
}

func (m Reminder[B]) Cast(a *Account[B], self *banyan.Self) error { return Post[B](m).Cast(a, self) }

func (l *Ledger) apply(self *banyan.Self, op Op) (Result, error) {
	if l.Incarnation == "" {
		l.Incarnation = op.ID
	}
	l.Turns++
	if old, ok := l.Items.Get(op.Slot); ok {
		l.Sum -= *old.Value
		*old.Value = 1 << 20 // a copy: this must have no effect
	}
	switch {
	case op.Value < 0:
		l.Items.Clear()
		l.Sum = 0
	case op.Value == 0:
		l.Items.Delete(op.Slot)
	default:
		l.Items.Set(op.Slot, Item{&op.Value})
		l.Sum += op.Value
	}
	if op.Seat != 0 {
		l.Seat = max(op.Seat, 0)
	}
	key, r := place.Key(self), l.result()
	err := errors.Join(recordTurn(self, key, op, r), journal.Append(self, Entry{op.ID, r}), forward(self, key, op, r))
	if op.Remind && err == nil {
		due := time.Now().Add(time.Duration(op.Slot) * 2 * time.Second)
		err = buildOf(self).remind(self, Op{ID: op.ID + reminderSuffix, Slot: op.Slot, Value: 3, Pay: op.Value%2 == 0, Due: due})
	}
	if op.Pay && err == nil {
		err = pay(self, op)
	}
	if op.Erase && err == nil {
		err = place.Delete(self)
	}
	if op.Fail && err == nil {
		err = errRefused
	}
	return r, err
}

// pay branches on refusals, and then takes a while, so that faults hit turns that have paid and not committed.
func pay(self *banyan.Self, op Op) error {
	w := wallets.Of(fmt.Sprint("w", op.Slot%3))
	for round := 0; ; round++ {
		_, err := banyan.Call(self, w, Spend{op.ID + paymentSuffix})
		if !errors.Is(err, errNoCredit) {
			time.Sleep(60 * time.Millisecond) //lint:sleep a slow handler, in virtual time
			return err
		}
		if _, err := banyan.Call(self, w, TopUp{fmt.Sprint(op.ID, topUpSuffix, round)}); err != nil {
			return err
		}
	}
}

func forward(self *banyan.Self, key string, op Op, r Result) error {
	next := Op{ID: op.ID + postSuffix, Slot: (op.Slot + 1) % slots, Value: 7, From: key, FromResult: r, Delay: op.Delay, Pay: op.Pay,
		Erase: op.Slot == slots-1 && op.Value%7 == 3}
	if op.Hops > 0 {
		next.To, next.Hops = key, op.Hops-1
	}
	var opts []place.PostOption
	if op.Delay {
		opts = append(opts, place.After(700*time.Millisecond))
	}
	switch op.To {
	case "":
		return nil
	case hubKey:
		return place.Post(self, hub, HubPost{next}, opts...)
	}
	return buildOf(self).post(self, op.To, next, opts...)
}

func (m HubCall) Call(h *Hub, self *banyan.Self) (Result, error) {
	h.Turns++
	m.Op.Erase = false
	r := Result{"hub", h.Turns, 0}
	err := errors.Join(recordTurn(self, hubKey, m.Op, r), forward(self, hubKey, m.Op, r))
	if m.Op.Pay && err == nil {
		err = pay(self, m.Op)
	}
	return r, err
}

func (m HubPost) Cast(h *Hub, self *banyan.Self) error {
	_, err := HubCall(m).Call(h, self)
	return err
}

func (m Spend) Call(w *Wallet, self *banyan.Self) (int, error) {
	if w.Credit == 0 {
		return 0, errNoCredit
	}
	return w.change(self, m.ID, -1)
}

func (m TopUp) Call(w *Wallet, self *banyan.Self) (int, error) { return w.change(self, m.ID, 2) }

func (w *Wallet) change(self *banyan.Self, id string, by int) (int, error) {
	w.Turns, w.Credit = w.Turns+1, w.Credit+by
	return w.Credit, recordTurn(self, place.Key(self), Op{ID: id}, Result{"wallet", w.Turns, 0})
}
