// SPDX-License-Identifier: Apache-2.0

package roster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/pubsub"
	"github.com/banyan-go/banyan/roster"
	"github.com/banyan-go/banyan/statem"
	"github.com/banyan-go/banyan/supervisor"
)

// room is a state of an earlier build, and roomV2 that of a later one.
type room struct {
	Secret  int64 // the constructor chooses another one each time
	Moves   int
	Players map[string]player
	Closed  int // how often Terminate has run
	Bulk    []byte
	Extra   any
}

type player struct{ Score int }

type roomV2 struct {
	Secret  int64
	Moves   int
	Players map[string]playerV2
	Theme   string
}

type playerV2 struct{ Score, Boosts int }

var secrets atomic.Int64

func newRoom(context.Context, *banyan.Self, string) (*room, error) {
	return &room{Secret: secrets.Add(1), Players: map[string]player{}}, nil
}

func (r *room) Terminate(*banyan.Self, error) { r.Closed++ }

type (
	move     struct{ For time.Duration }
	look     struct{}
	fillRoom struct {
		Bytes        int
		Unregistered bool
	}
	crashRoom struct{}
	moveV2    struct{}
	lookV2    struct{}
)

func (m move) Cast(r *room, _ *banyan.Self) error {
	pass(m.For)
	r.Moves++
	r.Players["ann"] = player{r.Players["ann"].Score + 1}
	return nil
}

func (look) Call(r *room, _ *banyan.Self) (room, error) { return *r, nil }

func (m fillRoom) Call(r *room, _ *banyan.Self) (bool, error) {
	type unregistered struct{}
	r.Bulk = make([]byte, m.Bytes)
	for i := range r.Bulk {
		r.Bulk[i] = byte(i / 1000)
	}
	if m.Unregistered {
		r.Extra = unregistered{}
	}
	return true, nil
}

func (crashRoom) Cast(*room, *banyan.Self) error { return errors.New("injected crash") }

func (moveV2) Call(r *roomV2, _ *banyan.Self) (bool, error) {
	r.Players["ann"] = playerV2{r.Players["ann"].Score, 7}
	r.Theme = "night"
	return true, nil
}

func (lookV2) Call(r *roomV2, _ *banyan.Self) (roomV2, error) { return *r, nil }

func init() {
	banyan.RegisterCast[move]("%move")
	banyan.RegisterCast[poll]("%poll")
	banyan.RegisterCast[openOrder]("%open_order")
	banyan.RegisterCast[payOrder]("%pay_order")
	banyan.RegisterCast[expireOrder]("%expire_order")
	banyan.RegisterCast[remindOrder]("%remind_order")
	banyan.RegisterCall[viewOrder]("%view_order")
	banyan.RegisterCast[moveLater]("%move_later")
	banyan.RegisterCast[line]("%line")
	banyan.RegisterCall[countGaps]("%count_gaps")
	banyan.RegisterCall[look]("%look")
	banyan.RegisterCall[fillRoom]("%fill_room")
	banyan.RegisterCast[crashRoom]("%crash_room")
	banyan.RegisterCall[moveV2]("%move_v2")
	banyan.RegisterCall[lookV2]("%look_v2")
	banyan.RegisterCall[getCursor]("%get_cursor")
	banyan.RegisterCall[advance]("%advance")
	banyan.RegisterCall[turnKey]("%turn_key")
}

func (w *world) run(name string, spec supervisor.Spec) {
	w.startRoster(w.joinWithoutRoster(name), spec)
	pass(2 * time.Second)
}

func ask[S, R any, Q banyan.Query[S, R]](w *world, node string, to banyan.Dest[S], q Q) R {
	w.t.Helper()
	reply, err := banyan.Call(w.on(node), to, q)
	w.check(err)
	return reply
}

func (w *world) hasWarning(text string) bool {
	return slices.ContainsFunc(w.warnings(), func(line string) bool { return strings.Contains(line, text) })
}

func (w *world) expectWarning(text string) {
	w.t.Helper()
	if !w.hasWarning(text) {
		w.t.Errorf("no warning has %q: %q", text, w.warnings())
	}
}

func TestStateMovesWithItsKey(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		rooms := roster.OnDemand("rooms", newRoom, time.Hour)
		w.run("a@sim", rooms.Spec())
		before := map[string]room{}
		for i := range 12 {
			key := strconv.Itoa(i)
			ask(w, "a@sim", rooms.Of(key), fillRoom{Bytes: i % 4 * 900_000})
			before[key] = ask(w, "a@sim", rooms.Of(key), look{})
			for range 30 { // a backlog, of which the successor handles the most
				w.check(banyan.Cast(w.on("a@sim"), rooms.Of(key), move{100 * time.Millisecond}))
			}
		}
		w.run("b@sim", rooms.Spec())
		w.check(w.leave("a@sim"))
		for key, was := range before {
			now := ask(w, "b@sim", rooms.Of(key), look{})
			if now.Secret != was.Secret || now.Moves != 30 || now.Players["ann"].Score != 30 || now.Closed != 1 {
				t.Errorf("%s: got the secret %d for %d, %d moves, %v and %d calls of Terminate",
					key, now.Secret, was.Secret, now.Moves, now.Players, now.Closed)
			}
			if !slices.Equal(now.Bulk, was.Bulk) {
				t.Errorf("%s: %d bytes have become %d others", key, len(was.Bulk), len(now.Bulk))
			}
		}
		if lines := w.warnings(); len(lines) > 0 {
			t.Error(lines)
		}
	})
}

func TestStateStartsAnewAfterACrashOrARemoval(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		rooms := roster.OnDemand("rooms", newRoom, time.Hour)
		w.run("a@sim", rooms.Spec())
		play := func() { w.check(banyan.Cast(w.on(w.names()[0]), rooms.Of("k"), move{})) }
		expectMoves := func(after string, want int) {
			t.Helper()
			if got := ask(w, w.names()[0], rooms.Of("k"), look{}).Moves; got != want {
				t.Errorf("after %s: got %d moves, want %d", after, got, want)
			}
		}
		play()
		w.run("b@sim", rooms.Spec())
		w.check(w.leave("a@sim"))
		expectMoves("a drain", 1)
		w.check(banyan.Cast(w.on("b@sim"), rooms.Of("k"), crashRoom{}))
		pass(time.Second)
		expectMoves("a crash", 0)
		play()
		w.check(rooms.Remove(w.on("b@sim"), "k"))
		expectMoves("a removal", 0)
	})
}

func TestStateKeepsTheFieldsOfAnotherBuild(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		earlier := roster.OnDemand("rooms", newRoom, time.Hour)
		later := roster.OnDemand("rooms", func(context.Context, *banyan.Self, string) (*roomV2, error) {
			return &roomV2{Theme: "day", Players: map[string]playerV2{}}, nil
		}, time.Hour)
		deploy := func(from, to string, spec supervisor.Spec) {
			w.run(to, spec)
			w.check(w.leave(from))
		}
		w.run("a@sim", earlier.Spec())
		w.check(banyan.Cast(w.on("a@sim"), earlier.Of("k"), move{}))
		deploy("a@sim", "b@sim", later.Spec())
		if got := ask(w, "b@sim", later.Of("k"), lookV2{}); got.Theme != "day" || got.Moves != 1 {
			t.Errorf("the later build has %+v", got)
		}
		ask(w, "b@sim", later.Of("k"), moveV2{})
		deploy("b@sim", "c@sim", earlier.Spec())
		w.check(banyan.Cast(w.on("c@sim"), earlier.Of("k"), move{}))
		deploy("c@sim", "d@sim", later.Spec())
		got := ask(w, "d@sim", later.Of("k"), lookV2{})
		if got.Theme != "night" || got.Moves != 2 || got.Players["ann"] != (playerV2{2, 7}) {
			t.Errorf("after a rollback and a second update, it has %+v", got)
		}
	})
}

func TestStateThatCannotMoveIsReported(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		type retyped struct{ Moves string }
		rooms := roster.OnDemand("rooms", newRoom, time.Hour)
		other := roster.New("rooms", func(_ context.Context, self *banyan.Self, _ string, _ struct{}) (*retyped, error) {
			s := &retyped{} // no start can know this type
			return s, roster.Inherit(self, s)
		})
		w.run("a@sim", rooms.Spec())
		ask(w, "a@sim", rooms.Of("unregistered"), fillRoom{Unregistered: true})
		ask(w, "a@sim", rooms.Of("retyped"), look{})
		w.run("b@sim", other.Spec())
		w.check(w.leave("a@sim"))
		for _, key := range []string{"unregistered", "retyped"} {
			_, err := other.Of(key).Resolve(w.on("b@sim"))
			w.check(err)
		}
		w.expectWarning("state lost: it cannot be encoded")
		w.expectWarning("state lost: this build cannot decode")
	})
}

func TestStateThatCannotBeEncodedIsRefusedAtStart(t *testing.T) {
	type hidden struct {
		Moves int
		score int
	}
	simulate(t, 1, nil, func(w *world) {
		rooms := roster.OnDemand("rooms", func(context.Context, *banyan.Self, string) (*hidden, error) {
			return &hidden{score: 1}, nil
		}, time.Hour)
		_, err := supervisor.New("top", supervisor.OneForOne, rooms.Spec()).Start(w.joinWithoutRoster("a@sim").node)
		if err == nil || !strings.Contains(err.Error(), "score") || !strings.Contains(err.Error(), `place:"-"`) {
			t.Errorf("got %v, want the field and the remedy", err)
		}
	})
}

// feed has a connection, which its constructor opens at the cursor.
type feed struct {
	cursor   int
	openedAt int
}

type (
	getCursor struct{}
	advance   struct{}
)

func (getCursor) Call(f *feed, _ *banyan.Self) (string, error) {
	return fmt.Sprint(f.cursor, " from ", f.openedAt), nil
}

func (advance) Call(f *feed, _ *banyan.Self) (bool, error) {
	f.cursor++
	return true, nil
}

func TestConstructorDecidesWhatItInherits(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		var down atomic.Bool
		feeds := roster.New("feeds", func(_ context.Context, self *banyan.Self, key string, stored int) (*feed, error) {
			f := &feed{cursor: stored}
			if key != "loads" {
				if err := roster.Inherit(self, &f.cursor); err != nil {
					return nil, err
				}
			}
			if down.Load() {
				return nil, errors.New("connection refused")
			}
			f.openedAt = f.cursor
			return f, nil
		})
		w.run("a@sim", feeds.Spec())
		wanted := map[string]int{"loads": 10, "inherits": 10, "changes": 10}
		load := func(context.Context) (map[string]int, error) { return wanted, nil }
		w.check(feeds.Sync(w.on("a@sim"), load))
		for key := range wanted {
			ask(w, "a@sim", feeds.Of(key), advance{})
		}
		down.Store(true) // the state must outlast failed starts, but not its arguments
		w.run("b@sim", feeds.Spec())
		w.check(w.leave("a@sim"))
		wanted["changes"] = 20
		w.check(feeds.Sync(w.on("b@sim"), load))
		down.Store(false)
		pass(time.Minute)
		for key, want := range map[string]string{"loads": "10 from 10", "inherits": "11 from 11", "changes": "20 from 20"} {
			if got := ask(w, "b@sim", feeds.Of(key), getCursor{}); got != want {
				t.Errorf("%s: got %s, want %s", key, got, want)
			}
		}
	})
}

// lock is a state machine.
type lock struct {
	statem.Machine[string]
	Turns int
}

type turnKey struct{}

func (turnKey) Call(l *lock, _ *banyan.Self) (string, error) {
	l.Turns++
	l.Next("open")
	return fmt.Sprint(l.State(), " ", l.Turns), nil
}

// tally encodes itself.
type tally struct{ feed }

func (c *tally) Snapshot() (int, []byte, error) { return 3, []byte(strconv.Itoa(c.cursor + 1)), nil }

func (c *tally) Restore(version int, data []byte) (err error) {
	c.openedAt = version
	c.cursor, err = strconv.Atoi(string(data))
	return err
}

func TestMachinesAndSnapshotsMove(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		door := roster.Singleton("door", func(context.Context, *banyan.Self) (*lock, error) {
			return &lock{Machine: statem.In("locked")}, nil
		})
		tallies := roster.New("tallies", func(_ context.Context, self *banyan.Self, _ string, _ int) (*feed, error) {
			own := &tally{}
			return &own.feed, roster.Inherit(self, own)
		})
		both := supervisor.Supervisor(supervisor.New("both", supervisor.OneForOne, door.Spec(), tallies.Spec()))
		w.run("a@sim", both)
		w.check(tallies.Add(w.on("a@sim"), "k", 0))
		ask(w, "a@sim", tallies.Of("k"), advance{})
		ask(w, "a@sim", door, turnKey{})
		w.run("b@sim", both)
		w.check(w.leave("a@sim"))
		if got := ask(w, "b@sim", door, turnKey{}); got != "open 2" {
			t.Errorf("the machine has %q", got)
		}
		if got := ask(w, "b@sim", tallies.Of("k"), getCursor{}); got != "2 from 3" {
			t.Errorf("the snapshot has %q", got)
		}
	})
}

// moveLater sets a timer for a move.
type moveLater struct{ After time.Duration }

func (m moveLater) Cast(_ *room, self *banyan.Self) error {
	banyan.CastAfter(self, m.After, move{})
	return nil
}

func TestTimerOfAHandlerMovesWithTheState(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		rooms := roster.OnDemand("rooms", newRoom, time.Hour)
		w.run("a@sim", rooms.Spec())
		ask(w, "a@sim", rooms.Of("k"), fillRoom{Bytes: 3 << 20}) // it takes several parts
		w.check(banyan.Cast(w.on("a@sim"), rooms.Of("k"), moveLater{time.Minute}))
		due := time.Now().Add(time.Minute)
		w.run("b@sim", rooms.Spec())
		w.check(w.leave("a@sim"))
		pass(time.Until(due) - time.Second)
		early := ask(w, "b@sim", rooms.Of("k"), look{}).Moves
		pass(3 * time.Second)
		if late := ask(w, "b@sim", rooms.Of("k"), look{}).Moves; early != 0 || late != 1 {
			t.Errorf("got %d moves before the timer is due, and %d after", early, late)
		}
	})
}

func TestBuildWhoseStateDoesNotFitIsRefused(t *testing.T) {
	type renamed struct{ Turns int }
	type retyped struct{ Moves float64 }
	simulate(t, 1, nil, func(w *world) {
		w.run("a@sim", roster.OnDemand("rooms", newRoom, time.Hour).Spec())
		node := w.joinWithoutRoster("b@sim").node
		pass(2 * time.Second)
		for want, spec := range map[string]supervisor.Spec{
			"looks like a rename": roster.Singleton("rooms", zero[renamed]).Spec(),
			"is now float64":      roster.Singleton("rooms", zero[retyped]).Spec(),
		} {
			_, err := supervisor.New("top", supervisor.OneForOne, spec).Start(node)
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func TestRollbackOfAWiderFieldStarts(t *testing.T) {
	type narrow struct{ Moves int32 }
	type wide struct{ Moves int64 }
	simulate(t, 1, nil, func(w *world) {
		earlier, later := roster.Singleton("rooms", zero[narrow]), roster.Singleton("rooms", zero[wide])
		w.run("a@sim", earlier.Spec())
		w.run("b@sim", later.Spec())
		w.run("c@sim", earlier.Spec())
		_, err := earlier.Resolve(w.on("c@sim"))
		w.check(err)
	})
}

// poll is a loop that the constructor starts.
type poll struct{}

func (poll) Cast(r *room, self *banyan.Self) error {
	r.Moves++
	banyan.CastAfter(self, time.Second, poll{})
	return nil
}

func TestMoveAddsNoLoopOfAConstructorsTimer(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		poller := roster.Singleton("poller", func(ctx context.Context, self *banyan.Self) (*room, error) {
			banyan.CastAfter(self, 0, poll{})
			pass(10 * time.Millisecond) // the timer fires meanwhile
			return newRoom(ctx, self, "")
		})
		w.run("a@sim", poller.Spec())
		w.run("b@sim", poller.Spec())
		w.check(w.leave("a@sim"))
		before := ask(w, "b@sim", poller, look{}).Moves
		pass(20 * time.Second)
		if polls := ask(w, "b@sim", poller, look{}).Moves - before; polls < 19 || polls > 21 {
			t.Errorf("got %d polls in 20 intervals", polls)
		}
	})
}

// order is paid, or expires. It postpones a reminder while it is open.
type order struct {
	statem.Machine[string]
	Reminded bool
}

type (
	openOrder   struct{}
	payOrder    struct{ Takes time.Duration }
	expireOrder struct{}
	remindOrder struct{}
	viewOrder   struct{}
)

func (openOrder) Cast(o *order, self *banyan.Self) error {
	o.Next("open")
	statem.StateTimeout(o, 10*time.Second, expireOrder{})
	banyan.CastAfter(self, 0, remindOrder{})
	return nil
}

func (m payOrder) Cast(o *order, _ *banyan.Self) error {
	pass(m.Takes)
	if m.Takes == 0 && o.State() == "open" {
		o.Next("paid")
	}
	return nil
}

func (expireOrder) Cast(o *order, _ *banyan.Self) error {
	o.Next("expired")
	return nil
}

func (remindOrder) Cast(o *order, _ *banyan.Self) error {
	if o.State() == "open" {
		return o.Postpone()
	}
	o.Reminded = true
	return nil
}

func (viewOrder) Call(o *order, _ *banyan.Self) (string, error) {
	return fmt.Sprint(o.State(), " ", o.Reminded), nil
}

// A payment is queued ahead of the timeout, which is overdue when the key moves.
func TestMachineKeepsTheOrderOfItsEventsInAMove(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		orders := roster.OnDemand("orders", func(context.Context, *banyan.Self, string) (*order, error) {
			return &order{Machine: statem.In("new")}, nil
		}, time.Hour, supervisor.Shutdown(time.Minute))
		w.run("a@sim", orders.Spec())
		w.check(banyan.Cast(w.on("a@sim"), orders.Of("k"), openOrder{}))
		pass(time.Second)
		w.check(banyan.Cast(w.on("a@sim"), orders.Of("k"), payOrder{Takes: 12 * time.Second}))
		w.check(banyan.Cast(w.on("a@sim"), orders.Of("k"), payOrder{}))
		w.run("b@sim", orders.Spec())
		w.check(w.leave("a@sim"))
		if got := ask(w, "b@sim", orders.Of("k"), viewOrder{}); got != "paid true" {
			t.Errorf("got %q, want it paid and reminded", got)
		}
	})
}

func zero[S any](context.Context, *banyan.Self) (*S, error) { return new(S), nil }

// line is what the reader of a feed has read.
type line struct{ Number int }

func (m line) Cast(f *feed, _ *banyan.Self) error {
	pass(20 * time.Millisecond)
	if m.Number != f.cursor {
		return fmt.Errorf("got line %d at the cursor %d", m.Number, f.cursor)
	}
	f.cursor++
	return nil
}

// The reader is ahead of its process, so the old mailbox has lines that the successor reads again.
func TestReaderContinuesAtTheCursor(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		feeds := roster.New("feeds", func(_ context.Context, self *banyan.Self, _ string, _ int) (*feed, error) {
			f, me := &feed{}, banyan.Me[*feed](self)
			err := roster.Inherit(self, &f.cursor)
			from := f.cursor
			self.Go(func(ctx context.Context) error {
				for n := from; n < 600 && banyan.Cast(ctx, me, line{n}) == nil; n++ {
					pass(15 * time.Millisecond)
				}
				return nil
			})
			return f, err
		})
		w.run("a@sim", feeds.Spec())
		w.check(feeds.Add(w.on("a@sim"), "k", 0))
		w.run("b@sim", feeds.Spec())
		w.check(w.leave("a@sim"))
		pass(20 * time.Second)
		if got := ask(w, "b@sim", feeds.Of("k"), getCursor{}); !strings.HasPrefix(got, "600 ") || len(w.warnings()) > 0 {
			t.Errorf("the cursor is %s, and the log has %q", got, w.warnings())
		}
	})
}

// listener counts the gaps of its subscription.
type listener struct{ Gaps int }

func (l *listener) Info(_ *banyan.Self, m any) error {
	if gap, ok := m.(pubsub.Gap); ok && errors.Is(gap.Err, pubsub.ErrLagged) {
		l.Gaps++
	}
	return nil
}

type countGaps struct{}

func (countGaps) Call(l *listener, _ *banyan.Self) (int, error) { return l.Gaps, nil }

var news = pubsub.NewTopics[string]("news")

func TestSubscriberThatHasMovedGetsAGap(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		reader := roster.Singleton("reader", func(_ context.Context, self *banyan.Self) (*listener, error) {
			_, err := news.Deliver(self, "world")
			return &listener{}, err
		})
		w.run("a@sim", reader.Spec())
		before := ask(w, "a@sim", reader, countGaps{})
		w.run("b@sim", reader.Spec())
		w.check(w.leave("a@sim"))
		pass(5 * time.Second)
		if after := ask(w, "b@sim", reader, countGaps{}); before != 0 || after != 1 {
			t.Errorf("got %d gaps before the move, and %d after", before, after)
		}
	})
}

// These set a timer whose message is not registered.
type (
	setLocalTimer   struct{}
	setLocalTimeout struct{}
	localTimer      struct{}
)

func (localTimer) Cast(*lock, *banyan.Self) error { return nil }

func (setLocalTimer) Cast(_ *lock, self *banyan.Self) error {
	banyan.CastAfter(self, time.Hour, localTimer{})
	return nil
}

func (setLocalTimeout) Cast(l *lock, _ *banyan.Self) error {
	statem.StateTimeout(l, time.Hour, localTimer{})
	return nil
}

func TestTimerThatCouldNotMoveIsRefused(t *testing.T) {
	simulate(t, 1, nil, func(w *world) {
		locks := roster.OnDemand("locks", func(_ context.Context, self *banyan.Self, key string) (*lock, error) {
			if key == "loop" {
				banyan.CastAfter(self, time.Hour, localTimer{})
			}
			return &lock{Machine: statem.In("locked")}, nil
		}, time.Hour)
		w.run("a@sim", locks.Spec())
		w.check(banyan.Cast(w.on("a@sim"), locks.Of("loop"), setLocalTimer{}))
		pass(time.Second)
		if lines := w.warnings(); len(lines) > 0 {
			t.Errorf("a timer that the constructor sets too is refused: %q", lines)
		}
		w.check(banyan.Cast(w.on("a@sim"), locks.Of("timer"), setLocalTimer{}))
		w.check(banyan.Cast(w.on("a@sim"), locks.Of("timeout"), setLocalTimeout{}))
		pass(time.Second)
		w.expectWarning("the timer moves with the state, so call banyan.RegisterCast")
		w.expectWarning("it moves with the state, so call banyan.RegisterCast")
	})
}
