// SPDX-License-Identifier: Apache-2.0

package liveness

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/banyan-go/banyan/db/internal/lease"
	"github.com/banyan-go/banyan/internal/doze"
)

const (
	// lookEvery is how often a node looks at what it has applied of the book, and whether processes of its machine have ended; restEvery is that when nothing
	// has changed for the last looks.
	lookEvery, restEvery = 50 * time.Millisecond, 5 * time.Second
	looks                = 20
	// quickLooks is how many looks a change may cause at once, until time has passed again.
	quickLooks = 4
	// Farewell is how long a node that is closed tries to say so.
	Farewell = 500 * time.Millisecond
)

var (
	// ErrStopped: the keeper was stopped.
	ErrStopped = errors.New("the lease was released")
	// ErrNone: this node held no lease as long as was waited.
	ErrNone = errors.New("this node has no lease")
)

// Config is what a Keeper needs.
type Config struct {
	Node uint64 // its number
	Name string // for people
	Book Book
	FS   vfs.FS // of Dir; what is not vfs.Default has no proofs of death
	Dir  string // the node's folder
	// Support is that of lease.Config.
	Support time.Duration
	// Send sends a message to another node's Receive, or drops it: all of them are sent again as long as they matter. It must not block.
	// It is called concurrently. Nil: there is nobody else.
	Send func(to uint64, data []byte)
	// Tell hears of lives that are over, one call after the other. It must not block.
	Tell func([]Ended)
	// Tick is called at least as often as heartbeats are due, and after each new page. It must not block, and may
	// be nil.
	Tick func(*Keeper)
	// Extended gets the round trip time of each heartbeat that extends the lease. It must not block, and may be nil.
	Extended func(roundTrip time.Duration)
	// Busy reports whether the node is short of CPU. It may be nil.
	Busy func() bool
	// Changed has something when the book, or who leads its group, may have changed, or a process may have ended. Nil: nobody says so, and the node looks all the time.
	Changed <-chan struct{}
	Log     *slog.Logger
	// Clock must go on while the machine sleeps, and never be 0. Nil: NewClock's.
	Clock func() time.Duration
	// Doze drives heartbeats and polls. Clock must pause with it. It is nil outside a simulation.
	Doze *doze.Clock
}

// Keeper is this node's lease, and its vote on those of others.
type Keeper struct {
	cfg   Config
	votes votes
	proof *proof

	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup

	mu       sync.Mutex
	core     *lease.Core
	homeless chan struct{} // this node has no life: has room for one
	unsaved  bool          // something could not be written down; until it is, the core hears neither the clock nor other nodes, as if this node were paused
	writes   *writes

	// page is what is known of the book. Written by look only.
	page atomic.Pointer[Page]

	// term and until are the lease as others read it: see Valid. Written with mu held.
	term   atomic.Uint64
	until  atomic.Int64
	life   atomic.Pointer[lease.Life] // nil: not admitted
	lapses atomic.Pointer[func()]

	resigned atomic.Bool // it is not admitted again
}

// New makes a keeper from what its folder has; Start starts it, and Stop must be called in the end.
func New(cfg Config) (*Keeper, error) {
	k := &Keeper{cfg: cfg, votes: votes{cfg.FS, cfg.Dir}, proof: noProof(), homeless: make(chan struct{}, 1)}
	if k.cfg.Clock == nil {
		k.cfg.Clock = NewClock()
	}
	if k.cfg.Tick == nil {
		k.cfg.Tick = func(*Keeper) {}
	}
	saved, err := k.votes.load()
	if err != nil {
		return nil, err
	}
	if k.core, err = lease.New(lease.Config{Node: cfg.Node, Support: cfg.Support, Phase: time.Duration(cfg.Doze.Now().UnixNano()) - k.cfg.Clock()}, k.cfg.Clock(), saved); err != nil {
		return nil, err
	}
	if cfg.FS == vfs.Default {
		k.proof = newProof(cfg.Dir)
	}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	k.writes = newWrites(k.ctx, func(decision string, err error) {
		k.logProblem(slog.LevelWarn, "db: writing a lease decision failed, retrying if still needed",
			"decision", decision, "error", err)
	})
	return k, nil
}

// Start begins to hold and to vote.
func (k *Keeper) Start() {
	k.look() // live needs it, and would wait for watch
	k.work.Go(k.heartbeat)
	k.work.Go(k.watch)
	k.work.Go(k.live)
}

// heartbeat is the goroutine that keeps time.
func (k *Keeper) heartbeat() {
	t := k.cfg.Doze.NewTimer(0)
	defer t.Stop()
	for told := false; ; {
		select {
		case <-k.ctx.Done():
			return
		case <-t.C:
		}
		k.tryRenew(nil) // tick would send it too, but with mu held
		every := k.tick()
		k.cfg.Tick(k)
		over := k.term.Load() != 0 && int64(k.cfg.Clock()) >= k.until.Load()
		if over {
			k.lapse()
		}
		switch {
		case over && !told && k.hasNames():
			told = true
			k.logExpiry()
		case told && k.Valid(k.term.Load()):
			told = false
			k.cfg.Log.Info("db: lease reacquired")
		}
		if k.cfg.Doze != nil && !k.Valid(k.term.Load()) {
			k.cfg.Doze.Disturb()
		}
		t.Reset(every)
	}
}

// hasNames reports whether the node uses names. Every member has a lease, because its heartbeats also detect failures
// for Raft. Without names, the loss of the lease has no effect on the program, and is not logged as a problem.
func (k *Keeper) hasNames() bool { return k.lapses.Load() != nil }

// logProblem logs a problem with leases at level if the node uses names, and otherwise at debug level.
func (k *Keeper) logProblem(level slog.Level, message string, args ...any) { //lint:any as slog.Logger.Log
	if !k.hasNames() {
		level = slog.LevelDebug
	}
	k.cfg.Log.Log(context.Background(), level, message, args...)
}

func (k *Keeper) logExpiry() {
	const effect = "this node holds no names and runs no placed processes until it has a new lease"
	if k.cfg.Busy != nil && k.cfg.Busy() {
		k.cfg.Log.Warn("db: lease expired: this node is short of CPU, and no quorum has answered in time; "+effect,
			"remedy", "give the nodes more CPU, or raise -lease")
		return
	}
	k.cfg.Log.Warn("db: lease expired: no quorum is reachable; " + effect)
}

// tick lets time pass in the core, and says when to do so again.
func (k *Keeper) tick() (every time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.unsaved {
		k.carryOut() // tried again
	}
	if !k.unsaved {
		k.core.Tick(k.cfg.Clock())
		k.carryOut()
	}
	k.publish()
	return k.core.Every()
}

// do tells the core something of this node, and does what the core wants done.
func (k *Keeper) do(f func(now lease.Time)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	f(k.cfg.Clock())
	if !k.unsaved {
		k.carryOut()
	}
	k.publish()
}

// carryOut does what the core wants done. With mu held.
func (k *Keeper) carryOut() {
	for {
		w := k.core.Work()
		k.send(w.Send)
		for _, p := range w.Propose {
			k.propose(p)
		}
		if w.Save == nil {
			return
		}
		switch err := k.votes.save(w.Save); {
		case err == nil && k.unsaved:
			k.unsaved = false
			k.cfg.Log.Info("db: lease vote persisted, resuming")
		case err != nil && !k.unsaved:
			k.unsaved = true
			k.cfg.Log.Error("db: persisting a lease vote failed; this node neither votes nor holds a lease until it succeeds", "error", err)
		}
		if k.unsaved {
			return // the core gives it again
		}
		k.core.Saved(k.cfg.Clock())
	}
}

func (k *Keeper) send(messages []lease.Message) {
	if k.cfg.Send == nil {
		return
	}
	for _, m := range messages {
		k.cfg.Send(m.To, m.Append(nil))
	}
}

// publish lets others see the lease. A reader that finds its term before and after it has read until has read the until of that term.
func (k *Keeper) publish() {
	life, until, term := k.core.Lease()
	if mine := k.life.Load(); mine == nil || *mine != life {
		term, until = 0, 0 // given up
	}
	if k.term.Load() != term {
		k.until.Store(0)
		k.term.Store(term)
		go k.lapse()
	}
	if extended := k.until.Swap(int64(until)) < int64(until); extended && k.cfg.Extended != nil {
		k.cfg.Extended(k.core.RoundTrip())
	}
}

func (k *Keeper) lapse() {
	if f := k.lapses.Load(); f != nil {
		(*f)()
	}
}

// OnLapse has f called when a term has ended, and perhaps without reason; nil ends that. There is one such f at a time: false if there is another.
func (k *Keeper) OnLapse(f func()) bool {
	if f == nil {
		return k.lapses.Swap(nil) != nil
	}
	return k.lapses.CompareAndSwap(nil, &f)
}

// Valid reports whether the lease is held, and has been without a break in that term.
func (k *Keeper) Valid(term uint64) bool {
	return term != 0 && k.term.Load() == term && int64(k.cfg.Clock()) < k.until.Load() && k.term.Load() == term
}

// Term is the present term; 0 while there is none. It may be over: see Valid.
func (k *Keeper) Term() uint64 { return k.term.Load() }

// Wait waits until this node holds a lease, and gives its life and the term. Errors: ErrStopped, and ErrNone with ctx's.
func (k *Keeper) Wait(ctx context.Context) (lease.Life, uint64, error) {
	t := time.NewTicker(5 * time.Millisecond)
	defer t.Stop()
	for {
		life, term := k.life.Load(), k.term.Load()
		if life != nil && k.Valid(term) {
			return *life, term, nil
		}
		select {
		case <-t.C:
		case <-k.ctx.Done():
			return lease.Life{}, 0, ErrStopped
		case <-ctx.Done():
			return lease.Life{}, 0, errors.Join(ErrNone, ctx.Err())
		}
	}
}

// Page is what this node knows of the book; nil before it knows anything.
func (k *Keeper) Page() *Page { return k.page.Load() }

// Over reports whether a life is over, as far as this node knows.
func (k *Keeper) Over(l lease.Life) bool { return k.Page().Over(l) }

// Receive takes a message of another node's Send. The error says that it is none.
func (k *Keeper) Receive(from uint64, data []byte) error {
	m, err := lease.Decode(from, k.cfg.Node, data)
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.unsaved {
		k.core.Receive(k.cfg.Clock(), m)
		k.carryOut()
		k.publish()
	}
	return nil
}

// Resign gives up the lease for good and records that, so that the others do not take the node for failed.
func (k *Keeper) Resign(ctx context.Context) error {
	k.resigned.Store(true)
	life := k.life.Swap(nil)
	k.mu.Lock()
	k.publish()
	k.mu.Unlock()
	k.lapse()
	if life == nil {
		return nil
	}
	return k.cfg.Book.End(ctx, *life, Left, "it was removed")
}

// Stop ends the lease, and says so in the book, if that is quick. It waits for what the keeper has begun.
func (k *Keeper) Stop() {
	life := k.life.Swap(nil)
	k.mu.Lock()
	k.publish()
	k.mu.Unlock()
	k.lapse()
	k.mu.Lock()
	k.cancel() // no proposal is begun from here on
	k.mu.Unlock()
	k.work.Wait()
	k.writes.wait()
	if late := k.life.Swap(nil); late != nil { // it was admitted just now
		life = late
		k.publish()
	}
	if life != nil {
		ctx, cancel := context.WithTimeout(context.Background(), Farewell)
		defer cancel()
		if err := k.cfg.Book.End(ctx, *life, Left, "it was closed"); err != nil {
			k.cfg.Log.Debug("db: recording this node's shutdown failed; other nodes will detect it", "error", err)
		}
	}
	k.proof.close()
}
