// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/banyan-go/banyan/internal/logqueue"
	"github.com/banyan-go/banyan/internal/pausepoint"
	"github.com/banyan-go/banyan/internal/procinfo"
	"github.com/banyan-go/banyan/internal/sched"
	"github.com/banyan-go/banyan/internal/turn"
)

// Spawner starts processes: a *Node, or a *Self whose process becomes the parent.
type Spawner interface {
	spawner() (n *Node, parent *Self)
}

func (n *Node) spawner() (*Node, *Self) { return n, nil }
func (p *Self) spawner() (*Node, *Self) { return p.node, p }

// SpawnOption changes how a process starts.
type SpawnOption interface{ apply(*spawnConfig) }

type spawnConfig struct {
	name      Atom
	linked    bool
	monitored *Reference
	limits    *Limits
	trap      bool
	timeout   time.Duration
	onCrash   func(CrashReport)
	leader    PID
	parent    PID         // on another node, or an outside goroutine of this one
	ready     func(*Self) // called once, when it may be sent to and has handled nothing yet
	early     bool        // ready is called before the constructor
	gate      gate
	onUse     func()
	leave     func([]turn.Leftover)
	child     *procinfo.Child
}

type spawnOption func(*spawnConfig)

func (o spawnOption) apply(c *spawnConfig) { o(c) }

// Name registers the process under a name on its node; ErrNameTaken if another has it.
func Name(name Atom) SpawnOption { return spawnOption(func(c *spawnConfig) { c.name = name }) }

// Linked links the new process with the spawning one, before it runs.
func Linked() SpawnOption { return spawnOption(func(c *spawnConfig) { c.linked = true }) }

// Monitored lets the spawning process monitor the new one from its first moment; the reference is stored in m.
func Monitored(m *Reference) SpawnOption {
	return spawnOption(func(c *spawnConfig) { c.monitored = m })
}

// Mailbox bounds the process's mailbox in place of the node's default.
func Mailbox(l Limits) SpawnOption {
	l = l.withDefaults()
	return spawnOption(func(c *spawnConfig) { c.limits = &l })
}

// TrapExits starts the process with exit signals turned into Exit messages.
func TrapExits() SpawnOption { return spawnOption(func(c *spawnConfig) { c.trap = true }) }

// StartTimeout bounds the constructor: its ctx ends then, and Spawn returns ErrTimeout. Without it the constructor may
// take as long as it wants.
func StartTimeout(d time.Duration) SpawnOption {
	return spawnOption(func(c *spawnConfig) { c.timeout = d })
}

// OnCrash is told of a crash, before links and monitors are, in place of the log record. Supervisors use it to write one
// record with the outcome. It must not block.
func OnCrash(f func(CrashReport)) SpawnOption {
	return spawnOption(func(c *spawnConfig) { c.onCrash = f })
}

// Spawn starts a server: a process whose state is what the constructor returns. The constructor runs in the new process;
// Spawn waits for it and returns its error, if any. The options' name, link and monitor hold before it runs.
func Spawn[S any](by Spawner, start func(context.Context, *Self) (S, error), opts ...SpawnOption) (Ref[S], error) {
	h, err := spawnServer(by, reflect.TypeFor[S](), opts, func(self *Self) error {
		s, err := start(self, self)
		if err == nil {
			self.setState(s)
		}
		return err
	})
	return Ref[S]{h}, err
}

func spawnServer(by Spawner, state reflect.Type, opts []SpawnOption, construct func(*Self) error) (*handle, error) {
	p, err := newServer(by, state)
	if err != nil {
		return nil, err
	}
	n, parent := by.spawner()
	if err := n.startAndWait(p, parent, construct, opts); err != nil {
		return nil, err
	}
	return &p.handle, nil
}

// SpawnState starts a server with a ready-made state, which from then on belongs to the process alone.
func SpawnState[S any](by Spawner, state S, opts ...SpawnOption) (Ref[S], error) {
	h, err := spawnState(by, reflect.TypeFor[S](), state, opts)
	return Ref[S]{h}, err
}

func spawnState(by Spawner, declared reflect.Type, state any, opts []SpawnOption) (*handle, error) {
	if _, ok := state.(Behaved); ok { // it has to begin, on a turn
		return spawnServer(by, declared, opts, func(self *Self) error {
			self.setState(state)
			return nil
		})
	}
	p, err := newServer(by, declared)
	if err != nil {
		return nil, err
	}
	p.state = state
	n, parent := by.spawner()
	if err := n.introduce(p, parent, opts); err != nil {
		return nil, err
	}
	return &p.handle, nil
}

func newServer(by Spawner, state reflect.Type) (*Self, error) {
	if by == nil {
		return nil, &OpError{Op: "spawn", Err: ErrNoNode}
	}
	n, _ := by.spawner()
	p := &Self{kind: kindFor(state, ""), limits: &n.cfg.limits}
	p.node = n
	p.proc = p
	return p, nil
}

func serverKind[S any]() *kind { return kindFor(reflect.TypeFor[S](), "") }

// config collects the options; without any it allocates nothing.
func (n *Node) config(p *Self, opts []SpawnOption) spawnConfig {
	var c spawnConfig
	for _, o := range opts {
		o.apply(&c)
	}
	if c.limits != nil {
		p.limits = c.limits
	}
	return c
}

// takeBack ends a process that was introduced, and will not run.
func (n *Node) takeBack(p *Self, reason error) {
	p.declareDead(reason)
	n.zombies.remove(p) // if somebody has killed it already
}

// introduce makes a process known: number, name, link, monitor. Afterwards anybody may send to it.
func (n *Node) introduce(p *Self, parent *Self, opts []SpawnOption) error {
	if len(opts) == 0 && parent == nil {
		return n.procs.add(p)
	}
	c := n.config(p, opts)
	if parent != nil && parent.dead.Load() {
		return &OpError{Op: "spawn", To: parent.pid.String(), What: p.kind.name, Err: ErrKilled}
	}
	p.trap, p.labelled = c.trap, c.name != ""
	if c.gate != nil && p.plain == nil {
		p.hooks |= hookGate
	}
	if c.onUse != nil {
		p.hooks |= hookUse
		p.related().onUse = c.onUse
	}
	if c.leave != nil {
		p.related().leave = c.leave
	}
	if c.onCrash != nil || parent != nil || !c.parent.IsZero() || !c.leader.IsZero() || c.name != "" || c.child != nil {
		r := p.related()
		r.began = max(n.sched.Now(), 1) // 0 is not known
		r.onCrash, r.child = c.onCrash, c.child
		parentPID, leader := c.parent, c.leader
		if parent != nil {
			parentPID = parent.pid
			if leader.IsZero() {
				leader = parent.GroupLeader()
			}
		}
		r.setAncestry(parentPID, leader)
	}
	if err := n.procs.add(p); err != nil {
		return err
	}
	if c.name != "" {
		if err := n.names.register(c.name, p); err != nil {
			n.takeBack(p, ErrNormal)
			return &OpError{Op: "spawn", To: string(c.name), What: p.kind.name, Err: err}
		}
	}
	if (c.linked || c.monitored != nil) && parent == nil {
		n.takeBack(p, ErrNormal)
		return &OpError{Op: "spawn", What: p.kind.name, Err: errNoParent}
	}
	if c.linked {
		if err := parent.Link(p.pid); err != nil {
			n.takeBack(p, ErrNormal)
			return &OpError{Op: "spawn", To: parent.pid.String(), What: p.kind.name, Err: err}
		}
	}
	if c.monitored != nil {
		*c.monitored = parent.Monitor(p.pid)
	}
	if c.gate != nil && p.plain == nil {
		c.gate.Attach(p)
		if !p.setGate(c.gate) {
			c.gate.Exit(p.exitReason())
		}
	}
	if c.ready != nil && (p.plain != nil || c.early) {
		c.ready(p)
	}
	return nil
}

// starting is a process whose constructor has not returned yet.
type starting struct {
	run      func(*Self) error
	ready    func(*Self)
	deadline int64 // on the node's clock, 0 none
	done     *waiter

	mu       sync.Mutex
	err      error
	reported bool
}

// report tells the spawner how the start went; the first report counts.
func (st *starting) report(err error, co *sched.Coro) {
	st.decide(err)
	st.done.wake(co)
}

// decide says how the start went, before the spawner is told: the first to do so is right, and goes by it.
func (st *starting) decide(err error) (first bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.reported {
		return false
	}
	st.err, st.reported = err, true
	return true
}

// startAndWait introduces a process whose constructor has to run, and waits for it.
func (n *Node) startAndWait(p *Self, parent *Self, run func(*Self) error, opts []SpawnOption) error {
	from := caller{node: n}
	if parent != nil {
		if co, ok := parent.mine(); ok {
			from = caller{n, parent, co}
		}
	}
	st := &starting{run: run, done: newWaiter(from)}
	var c spawnConfig
	for _, o := range opts {
		o.apply(&c)
	}
	if !c.early {
		st.ready = c.ready
	}
	if c.timeout > 0 {
		st.deadline = n.in(c.timeout)
	}
	p.starting.Store(st)
	p.scheduled = true // before anybody can send: the first turn is ours to begin
	if err := n.introduce(p, parent, opts); err != nil {
		return err
	}
	sched.SetKey(&p.Task, p.kind.startKey)
	n.sched.Ready(&p.Task, from.co)
	if c.timeout > 0 {
		t := time.AfterFunc(c.timeout, func() {
			if !st.decide(ErrTimeout) {
				return // it has started, or failed, and the spawner has not come to stopping this timer
			}
			if p.kill(ErrKilled) {
				r := CrashReport{PID: p.pid, Name: c.name, Kind: p.kind.name, Reason: ErrTimeout, Start: true}
				if c.onCrash != nil {
					p.guarded("crash report", func() { c.onCrash(r) })
				} else {
					r.Log(logqueue.Of(n), "not supervised")
				}
			}
			st.done.wake(nil)
		})
		defer t.Stop()
	}
	st.done.wait(from)
	pausepoint.Here("spawn: started, its time-out still runs")
	st.mu.Lock()
	err := st.err
	st.mu.Unlock()
	if err != nil {
		return &OpError{Op: "spawn", What: p.kind.name, Err: err}
	}
	return nil
}

// runStart runs the constructor, on the process's first turn.
func (p *Self) runStart() bool {
	st := p.starting.Load()
	if p.dead.Load() {
		p.finish()
		return false
	}
	err := p.construct(st)
	if p.hasTurn { // the first message's handler has a context of its own
		p.endTurnContext()
	}
	p.checkThread()
	if p.dead.Load() {
		err = p.exitReason()
	}
	if err == nil && p.stopped {
		err = reasonOrNormal(p.stopWhy)
	}
	if err != nil {
		p.stopped, p.stopWhy = true, err
		p.finish()
		return false
	}
	if !st.decide(nil) { // its time was over at this moment, and it is being killed
		p.stopped, p.stopWhy = true, ErrTimeout
		p.finish()
		return false
	}
	p.starting.Store(nil)
	if st.ready != nil {
		st.ready(p)
	}
	st.done.wake(p.co.Load())
	if p.behaved && !p.begin() {
		p.finish()
		return false
	}
	return true
}
