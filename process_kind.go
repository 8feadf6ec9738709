// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"reflect"
	"runtime"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/banyan-go/banyan/internal/sched"
)

// kind is what all processes of one server type share.
type kind struct {
	server reflect.Type // nil for plain processes
	name   string
	own    bool            // its type is one of Banyan's own packages
	labels context.Context // Go's profiler shows them
	target serverTarget
	// The scheduler's keys for the constructor, and for all turns that no typed message begins.
	startKey, otherKey sched.Key
}

var kinds sync.Map // reflect.Type or name to *kind: grows with the program's types only

func kindFor(server reflect.Type, name string) *kind {
	var key any = name
	if server != nil {
		key = server
		name = server.String()
	}
	if k, ok := kinds.Load(key); ok {
		return k.(*kind)
	}
	k := &kind{server: server, name: name, labels: pprof.WithLabels(context.Background(), pprof.Labels("banyan", name)), target: serverTarget{server}}
	k.startKey, k.otherKey = sched.NewKey(), sched.NewKey()
	k.own = server != nil && isOwn(server)
	got, _ := kinds.LoadOrStore(key, k)
	return got.(*kind)
}

// ownPath is where Banyan's own packages are; programs are below it too.
var ownPath = reflect.TypeFor[Node]().PkgPath()

func isOwn(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return isOwnPath(t.PkgPath())
}

// isOwnPath is for the path of a package, or of something in it.
func isOwnPath(path string) bool {
	path, ok := strings.CutPrefix(path, ownPath)
	if !ok || path == "" || path[0] == '.' {
		return ok
	}
	path, _, _ = strings.Cut(path, ".")
	return path[0] == '/' && !strings.HasPrefix(path, "/cmd/") && !strings.HasPrefix(path, "/examples/") && !strings.HasSuffix(path, "_test")
}

// functionOf names the function of a plain process: that tells more than its kind, which is the same for all.
func functionOf(f func(*Self) error) (name string, own bool) {
	if f == nil {
		return plainKind.name, false
	}
	path := runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name()
	return path[strings.LastIndexByte(path, '/')+1:], isOwnPath(path)
}

var plainKeys sync.Map // the address of a function's code to sched.Key: grows with the program's functions only

// plainKey returns the scheduler's key for the plain processes that run the function f.
func plainKey(f reflect.Value) sched.Key {
	code := f.Pointer()
	key, ok := plainKeys.Load(code)
	if !ok {
		key, _ = plainKeys.LoadOrStore(code, sched.NewKey())
	}
	return key.(sched.Key)
}

// schedule marks the process as scheduled, for the message in e, or for a signal if e is nil. It reports whether the
// process was idle, in which case the caller must wake it. With mu held.
func (p *Self) schedule(e *envelope) (wake bool) {
	if p.scheduled {
		return false
	}
	p.scheduled = true
	p.setKey(e)
	return true
}

// hasKey is true in most cases in which setKey would change nothing, and is inlined.
func (p *Self) hasKey(e *envelope) bool {
	return e.rec != nil && !e.rec.wraps && sched.HasKey(&p.Task, e.rec.turnKey)
}

// setKey makes the process wait with those that handle a message like the one in e, which may be nil.
func (p *Self) setKey(e *envelope) {
	key := p.kind.otherKey
	switch {
	case e == nil || e.rec == nil || e.rec.turnKey == 0:
	case e.rec.wraps:
		key = e.wrappedKey()
	default:
		key = e.rec.turnKey
	}
	sched.SetKey(&p.Task, key)
}

// label makes the profiler count what the coroutine does for this kind. It costs nothing while the kind stays the same.
func (k *kind) label(c *sched.Coro) {
	if c.Label != k {
		c.Label = k
		pprof.SetGoroutineLabels(k.labels)
	}
}

// ownLabels are what the profiler shows of one process: its kind, and its name or number. Only a process has them that
// was spawned with a name, has registered itself, or whose turns run long.
type ownLabels struct {
	ctx  context.Context
	pid  PID
	name Atom // "" if it has none
}

// labelCache has the labels of the processes that have run last. A set takes over 200 bytes, and a node may have a
// million named processes, of which most are idle.
type labelCache [4096]atomic.Pointer[ownLabels]

func (c *labelCache) get(p *Self, name Atom) *ownLabels {
	slot := &c[p.pid.ID%uint32(len(c))]
	if l := slot.Load(); l != nil && l.pid == p.pid && l.name == name {
		return l
	}
	id := string(name)
	if name == "" {
		id = p.pid.String()
	}
	l := &ownLabels{pprof.WithLabels(context.Background(), pprof.Labels("banyan", p.kind.name, "process", id)), p.pid, name}
	slot.Store(l)
	return l
}

// label sets what the profiler shows of the coroutine, on which a turn of p begins.
func (p *Self) label(c *sched.Coro) {
	if !p.labelled {
		p.kind.label(c)
		return
	}
	if l, ok := c.Label.(*ownLabels); ok && l.pid.ID == p.pid.ID { // on a coroutine of p's node
		return
	}
	p.mu.Lock()
	l := p.ownLabels()
	p.mu.Unlock()
	if l == nil {
		p.kind.label(c)
		return
	}
	c.Label = l
	pprof.SetGoroutineLabels(l.ctx)
}

// ownLabels gives the process's labels, nil if it is dead. With mu held.
func (p *Self) ownLabels() *ownLabels {
	if p.dead.Load() {
		return nil
	}
	var name Atom
	if p.ext != nil && len(p.ext.names) > 0 {
		name = p.ext.names[0]
	}
	return p.node.labels.get(p, name)
}

// labelPlain is label for the goroutine of a plain process. Only from that.
func (p *Self) labelPlain() {
	ctx := p.kind.labels
	if p.labelled {
		p.mu.Lock()
		if l := p.ownLabels(); l != nil {
			ctx = l.ctx
		}
		p.mu.Unlock()
	}
	pprof.SetGoroutineLabels(ctx)
}

// settled ends a turn's account with the scheduler. With mu held, or nobody else could still be the runner.
func (p *Self) settled(c *sched.Coro) {
	if c.Settle() {
		p.labelled = true // from the next turn on
	}
}
