// SPDX-License-Identifier: Apache-2.0

package banyan

import (
	"context"
	"log/slog"
	"reflect"
	"strings"
	"time"
	"unsafe"

	"github.com/banyan-go/banyan/internal/carry"
	"github.com/banyan-go/banyan/internal/typereg"
)

// Carry declares that the context value stored under key is propagated with messages. Call it at startup on every
// node, with the same name:
//
//	func init() { banyan.Carry[string]("request_id", requestIDKey{}) }
//
// If the context of a call or cast has a non-empty T under key, then self.Value(key) returns it in the handler,
// and the handler's own calls and casts pass it on. Package place stores it with posts, jobs and reminders. It is
// not sent to Erlang.
//
// The names and URL-escaped values of one message are limited to 4 KiB in total; a message that exceeds the limit
// is not sent. A name consists of up to 64 lowercase ASCII letters, digits, underscores, dots and hyphens. Carry
// panics if the name is invalid or already declared, or if key is nil or not comparable.
func Carry[T ~string](name string, key any) {
	if key == nil || !reflect.TypeOf(key).Comparable() {
		panic("banyan: Carry " + name + ": the key must be comparable and not nil")
	}
	carry.Declare(carry.Value{Name: name,
		Get: func(ctx context.Context) string { v, _ := ctx.Value(key).(T); return string(v) },
		Put: func(ctx context.Context, v string) context.Context { return context.WithValue(ctx, key, T(v)) },
	})
}

// CarriedBy returns the values of ctx that were declared with [Carry], encoded as a string that can be stored.
// WithCarried restores them.
func (internals) CarriedBy(ctx context.Context) (string, error) {
	set, err := carry.From(ctx)
	return string(set), err
}

// WithCarried returns a context derived from ctx whose carried values are replaced by those in carried, a result
// of CarriedBy. Use it to continue work in a later turn with the values, such as the trace and tenant, that began
// it.
func (internals) WithCarried(ctx context.Context, carried string) context.Context {
	return carry.Set(carried).Into(carry.Without(ctx))
}

// Logger returns the node's logger, with attributes for the process and for the values that the current message
// carries. See [Carry].
func (p *Self) Logger() *slog.Logger {
	attrs := append(carry.Attrs(p), slog.String("process", p.title()))
	return slog.New(p.node.logger.Handler().WithAttrs(attrs))
}

// title names the process for people: kind/key for an entity, or else its name or pid.
func (p *Self) title() string {
	p.expose(nameExposed)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ext == nil || len(p.ext.names) == 0 {
		return p.pid.String()
	}
	if placed, ok := strings.CutPrefix(string(p.ext.names[0]), "place/"); ok {
		return strings.Replace(placed, ":", "/", 1)
	}
	return string(p.ext.names[0])
}

// annotation is what a call or cast has besides its message.
type annotation struct {
	carried carry.Set
	arrived int64 // on the receiver's clock, if that node observes messages
}

// annotate returns the annotation of a message for p, which is nil if it is on another node.
func (p *Self) annotate(rec *record, carried carry.Set) annotation {
	if p == nil || p.node.observers.Load() == 0 || !p.observes(rec) {
		return annotation{carried: carried}
	}
	return annotation{carried, p.node.sched.Exact()}
}

func carriedBy(ctx context.Context, rec *record) (carry.Set, error) {
	if rec.audited {
		return internals{}.Trail(ctx).ClaimOf(ctx).Encode(), nil
	}
	if carry.Users.Load() == 0 || rec.own {
		return "", nil
	}
	return carry.From(ctx)
}

// isOwnMessage reports whether a type belongs to one of Banyan's own packages.
func isOwnMessage(t reflect.Type) bool { return typereg.IsOwnMessage(t) }

// observes reports whether the handling of a message is observed. Ask and Tell are Banyan's own types, and serve its
// own servers as well as the program's.
func (p *Self) observes(rec *record) bool {
	return !rec.own || rec.foreign && p.kind.server != nil && !isOwnMessage(p.kind.server)
}

// annotatedCast is the box of a cast with an annotation. It also serves as a *M.
type annotatedCast[M any] struct {
	message M
	note    annotation
}

// hasAnnotation is word[1] of the envelope of a cast whose ptr is an annotatedCast.
const hasAnnotation = 1

// annotate moves the cast in e into an annotatedCast.
func (e *envelope) annotate(a annotation) {
	e.ptr = e.rec.annotatedBox(e.parcel(), a)
	e.word = [2]uint64{0, hasAnnotation}
	e.size += uint32(len(a.carried))
}

// annotation returns that of the cast in e, which is zero if it has none.
func (e *envelope) annotation() annotation {
	if e.ptr == nil || e.word[1] != hasAnnotation {
		return annotation{}
	}
	return *(*annotation)(unsafe.Add(e.ptr, e.rec.annotationOffset))
}

// helloTime is how long after a link came up a peer is given to say that it is a Banyan node.
const helloTime = time.Second

// carries returns what may be sent to the peer. On a new link it waits until that is known, so that the first message
// does not lose its values.
func (l *remoteNode) carries(from caller, carried carry.Set) (carry.Set, error) {
	for carried != "" && !l.banyan.Load() && l.n.sched.Exact() < l.since+int64(helloTime) {
		w := newWaiter(from)
		timer := time.AfterFunc(time.Millisecond, func() { w.wake(nil) })
		err := w.waitInterruptibly(from)
		timer.Stop()
		if err != nil {
			return "", err
		}
	}
	if !l.banyan.Load() {
		return "", nil
	}
	return carried, nil
}

// turnView is the context of a turn without its scope, from which a scope derives.
type turnView struct{ p *Self }

func (v turnView) Deadline() (time.Time, bool) { return v.p.Deadline() }
func (v turnView) Done() <-chan struct{}       { return v.p.Done() }
func (v turnView) Err() error                  { return v.p.Err() }
func (v turnView) Value(key any) any           { return v.p.value(key, false) }

// inScope runs f while the values of the process are those of scope.
func (p *Self) inScope(scope context.Context, f func() error) error {
	defer p.setScope(p.setScope(scope))
	return f()
}

func (p *Self) setScope(scope context.Context) (before context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.dead.Load() {
		r := p.related()
		before, r.scope = r.scope, scope
	}
	return before
}
