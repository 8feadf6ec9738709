// SPDX-License-Identifier: Apache-2.0

package place

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/calltrail"
	"github.com/banyan-go/banyan/internal/effects"
	"github.com/banyan-go/banyan/internal/failure"
	"github.com/banyan-go/banyan/internal/guard"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// This file is the caller's side of calls that take effect once. activation_once.go is the server's.

type stamping = turn.Stamping[stamperFinder]

type stamperFinder struct{}

func (stamperFinder) StamperOf(via turn.StampedVia) turn.Stamper { return via.(stamped).stamper() }

// KeepReceipts applies to [Entities], [Singleton] and [Child]. It sets how long the reply to a call with [Once] is
// stored, and so how long a duplicate of that call is detected. The default is 24 hours.
func KeepReceipts(d time.Duration) Option {
	return option{"KeepReceipts", func(decl *declaration) { decl.retention = d }}
}

const (
	defaultRetention = 24 * time.Hour
	maxOnceKey       = 255
	// clockSkew is how far the clocks of two holders may differ without a resent call outliving its receipt.
	clockSkew = time.Minute
)

func (d *declaration) keepsReceipts() time.Duration {
	return positiveOr(d.retention, defaultRetention)
}

// stamp identifies a call in one of three ways:
//
//   - Once: id is the user's key, and digest stands for the message.
//   - Derived: work that may run again makes the call: see call_series.go. id is the same in each run.
//   - Numbered: caller and seq, with the window of the caller's other calls.
type stamp struct {
	sort   stampSort
	resent bool
	ttl    time.Duration // for how long a repeat may come, at least

	causeOnly  bool // the server stores and replays nothing: the stamp only gives its turn a cause
	idempotent bool // a repeat whose outcome cannot be replayed runs the handler
	reopen     bool // a stored outcome without an effect does not count: see cause.failed
	late       bool // the call itself may run again, but the receipts of its nested calls may have expired
	probe      bool // a call that has changed nothing is made again, but must again change nothing: see activation_probe.go
	ofProbe    bool // a probe makes the call, which must not take effect even if it is new
	first      bool // no earlier attempt of the work has made a call, so none can have had this one at another position
	distinct   bool // another message at the same position is another call, and is not refused

	// rank is the position of a derived call among those of its series with an equal message, or 0 if it is not known.
	rank int
	// receiptFlags are set by the receiver, and are not encoded.
	receiptFlags
	// workInstance is likewise. It is the instance of what the call's turn has added, or "": see instanceOfWork.
	workInstance string

	id       string
	stableID string // replaces id if that depends on the build: see cause.legacyID
	fingerprint
	lineage // unless it is numbered

	// work identifies the job, step, post or reminder on whose behalf the call is made, or is "". If workTTL is not 0,
	// others may use the id again after ttl, so that work gets a copy of the receipt with this lifetime.
	work    string
	workTTL time.Duration

	caller, seq uint64
	window      store.Window
	acks        []uint64 // see once_acks.go
}

type stampSort byte

// These begin the ids of receipts.
const (
	stampOnce     stampSort = 'k'
	stampDerived  stampSort = 'd'
	stampNumbered stampSort = 'n'
)

// The flags of a stamp.
const (
	flagCauseOnly = 1 << iota
	flagIdempotent
	flagReopen
	flagLate
	flagProbe
	flagDistinct
	flagOfProbe
	flagFirst
)

func (s *stamp) encode() string {
	var room [64]byte
	b := append(room[:0], byte(s.sort), byte(flagIf(s.resent, 1)))
	b = binary.AppendUvarint(b, uint64(max(s.ttl.Milliseconds(), 0)))
	if s.sort == stampNumbered {
		b = store.AppendWindow(binary.AppendUvarint(binary.AppendUvarint(b, s.caller), s.seq), s.window)
	} else {
		for _, text := range []string{s.id, s.digest, s.detail, s.stableID} {
			b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
		}
	}
	flags := flagIf(s.causeOnly, flagCauseOnly) | flagIf(s.idempotent, flagIdempotent) | flagIf(s.reopen, flagReopen) |
		flagIf(s.late, flagLate) | flagIf(s.probe, flagProbe) | flagIf(s.distinct, flagDistinct) |
		flagIf(s.ofProbe, flagOfProbe) | flagIf(s.first, flagFirst)
	b = binary.AppendUvarint(b, flags)
	if len(s.acks) > 0 {
		b = store.AppendWindow(b, store.Window{Floor: s.seq, Open: s.acks})
	}
	if s.lineage != (lineage{}) || s.work != "" || s.rank > 0 {
		for _, text := range []string{s.origin, s.instance} {
			b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
		}
	}
	if s.work != "" || s.rank > 0 {
		b = append(binary.AppendUvarint(b, uint64(len(s.work))), s.work...)
		b = binary.AppendUvarint(b, uint64(s.workTTL.Milliseconds()))
	}
	if s.rank > 0 {
		b = binary.AppendUvarint(b, uint64(s.rank))
	}
	return string(b)
}

func flagIf(set bool, flag uint64) uint64 {
	if set {
		return flag
	}
	return 0
}

const maxTTL = 100 * 365 * 24 * time.Hour

// parseTTL bounds a value from another node, so that the multiplication cannot overflow.
func parseTTL(milliseconds uint64) time.Duration {
	return time.Duration(min(milliseconds, uint64(maxTTL.Milliseconds()))) * time.Millisecond
}

func parseStamp(text string) (s stamp, err error) {
	in := store.Varints{Rest: []byte(text)}
	s.sort, s.resent = stampSort(in.Next()), in.Next() == 1
	s.ttl = parseTTL(in.Next())
	switch s.sort {
	case stampNumbered:
		s.caller, s.seq, s.window = in.Next(), in.Next(), in.Window()
	case stampOnce, stampDerived:
		s.id, s.digest = string(in.Bytes()), string(in.Bytes())
		if len(in.Rest) > 0 { // a stored stamp may end here
			s.detail, s.stableID = string(in.Bytes()), string(in.Bytes())
		}
	default:
		return s, errors.New("unknown sort")
	}
	if len(in.Rest) > 0 { // likewise
		flags := in.Next()
		s.causeOnly, s.idempotent, s.reopen = flags&flagCauseOnly != 0, flags&flagIdempotent != 0, flags&flagReopen != 0
		s.late, s.probe, s.distinct = flags&flagLate != 0, flags&flagProbe != 0, flags&flagDistinct != 0
		s.ofProbe, s.first = flags&flagOfProbe != 0, flags&flagFirst != 0
	}
	if len(in.Rest) > 0 && s.sort == stampNumbered {
		s.acks = in.Window().Open
	}
	if len(in.Rest) > 0 && s.sort != stampNumbered {
		s.origin, s.instance = string(in.Bytes()), string(in.Bytes())
	}
	if len(in.Rest) > 0 && s.sort != stampNumbered {
		s.work, s.workTTL = string(in.Bytes()), parseTTL(in.Next())
	}
	if len(in.Rest) > 0 && s.sort == stampDerived {
		s.rank = int(min(in.Next(), math.MaxInt32))
	}
	if max(len(s.origin), len(s.work)) > sha256.Size || len(s.instance) > instanceLength {
		return s, errors.New("too long")
	}
	if len(s.acks) > maxAcks || max(len(s.id), len(s.stableID)) > maxOnceKey || len(s.digest) > sha256.Size || len(s.detail) > maxDetail || len(s.window.Open) > maxOpen {
		return s, errors.New("too long")
	}
	return s, in.Err
}

// receiptID names the call in a row.
func (s *stamp) receiptID() string {
	if s.sort == stampNumbered {
		return fmt.Sprintf("%c%x.%x", s.sort, s.caller, s.seq)
	}
	return string(rune(s.sort)) + cmp.Or(s.stableID, s.id)
}

// lastingReceipt returns the id and the lifetime of the receipt that serves the retries of the caller.
func (s *stamp) lastingReceipt() (id string, ttl time.Duration) {
	if s.workTTL == 0 {
		return s.receiptID(), s.ttl
	}
	return fmt.Sprintf("%c%x", stampDerived, digestOf(s.work, s.receiptID())), max(s.ttl, s.workTTL)
}

// legacyReceiptID is the id of a receipt that was stored without regard to stableID. Such receipts are only read.
func (s *stamp) legacyReceiptID() string {
	if s.stableID != "" {
		return string(rune(s.sort)) + s.id
	}
	return s.receiptID()
}

// reusable reports whether another call may have the same id once the receipt has expired. That holds for a key, and
// for what may be derived from one.
func (s *stamp) reusable() bool { return s.sort == stampOnce || s.stableID != "" }

// storedDetail returns the detail for the receipt of the call.
func (s *stamp) storedDetail() string {
	if s.instance == "" && s.sort != stampOnce && s.rank == 0 && s.workInstance == "" || s.detail == "" {
		return s.detail
	}
	d := parseDetail(s.detail)
	d.instance, d.rank, d.receiptFlags = s.instance, s.rank, s.receiptFlags
	d.workInstance = s.workInstance
	if s.sort == stampOnce {
		d.origin = s.origin
	}
	return d.encode()
}

// ofOtherInstance reports whether a receipt with the id of the call belongs to another cause: see lineage.
func (s *stamp) ofOtherInstance(r store.Receipt) bool {
	if s.instance == "" {
		return false
	}
	stored := parseDetail(r.Detail).instance
	return stored != "" && stored != s.instance
}

// ticket implements turn.Ticket.
type ticket struct {
	stamp
	lane       *callLane                // of a numbered call
	pending    *pendingAcks             // likewise, or nil
	nested     *nestedCall              // of a derived one
	journal    turn.Journal             // or nil
	ended      func(calltrail.Delivery) // nil unless a trail follows the call
	resends    bool                     // always so with a key
	repeatable bool                     // it has a key, and a turn that fails has no effect
	recorded   *effects.Operation       // nil unless an HTTP request makes the call
	unchanged  bool                     // the callee has reported that
}

func (t *ticket) Stamp(resent bool) string {
	t.resent = resent && !t.causeOnly
	return t.encode()
}

func (t *ticket) Resends() bool { return t.resends || t.sort == stampOnce }

func (t *ticket) Journal() turn.Journal { return t.journal }

func (t *ticket) Unchanged() { t.unchanged = true }

func (t *ticket) End(err error) error {
	if t.recorded != nil {
		t.recorded.Unchanged = t.unchanged
	}
	if t.lane != nil {
		var stray time.Duration
		// An attempt may still be in transit. The server must then recognize it: see callLane.strayUntil.
		if t.resent || err != nil && isUndecided(err) {
			stray = t.ttl
		}
		if t.lane.end(t.seq, stray) && !t.causeOnly && t.pending != nil {
			t.pending.add(t.seq)
		}
	}
	if t.ended != nil {
		t.ended(deliveryOf(err))
	}
	if t.nested != nil {
		t.nested.end(callEnd{err: err, deduplicated: !t.causeOnly, unchanged: t.unchanged})
		if classify(err) == refusedCommit && !errors.Is(err, banyan.ErrNotDelivered) { // the caller's own turn may have an effect
			err = failure.MarkUnavailable.Wrap(err)
		}
	}
	if err == nil || !t.repeatable || errors.Is(err, banyan.ErrNotDelivered) || errors.Is(err, banyan.ErrDied) || !isTemporary(err) {
		return err
	}
	return &turn.Temporary{Err: err}
}

// isUndecided reports whether a call that has failed may still be on its way.
func isUndecided(err error) bool {
	_, fromRuntime := err.(*banyan.OpError)
	return fromRuntime && !errors.Is(err, banyan.ErrNotDelivered) || errors.Is(err, context.Canceled)
}

// caller is a node in the stamps of its calls.
type caller struct {
	id    uint64
	last  atomic.Uint64 // the number of its last call
	lanes [callLanes]callLane

	acks       sync.Map // banyan.Atom to *pendingAcks
	ackedNodes atomic.Int64
}

// callLane tracks a node's calls to a part of all destinations, so that a slow call keeps few others remembered.
type callLane struct {
	mu   sync.Mutex
	open []uint64 // in order
	// strayUntil is how long an attempt at a call that has ended may still arrive. Records recognize it by the lane's
	// window, which they drop with the last acknowledged reply.
	strayUntil time.Time
}

const (
	callLanes = 256
	maxOpen   = 8 // calls that a window lists below its floor
)

var laneSeed = maphash.MakeSeed()

func (l *callLane) begin(c *caller) (seq uint64, w store.Window) {
	l.mu.Lock()
	defer l.mu.Unlock()
	seq = c.last.Add(1)
	l.open = append(l.open, seq)
	// The oldest open calls are listed as exceptions, so that a few slow ones do not keep the floor from rising.
	n := min(len(l.open)-1, maxOpen)
	return seq, store.Window{Floor: l.open[n], Open: append([]uint64(nil), l.open[:n]...)}
}

// end closes a call of which an attempt may arrive for so much longer. It reports whether it may be acknowledged.
func (l *callLane) end(seq uint64, stray time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i, ok := slices.BinarySearch(l.open, seq); ok {
		l.open = slices.Delete(l.open, i, i+1)
	}
	if stray > 0 {
		l.strayUntil = later(l.strayUntil, time.Now().Add(stray))
	} else if !l.strayUntil.IsZero() && time.Now().After(l.strayUntil) {
		l.strayUntil = time.Time{}
	}
	return l.strayUntil.IsZero()
}

// These types give the destinations a method Stamp without exporting one.
type (
	entityStamper[S any] Entity[S]
	singleStamper[S any] Single[S]
	childStamper[S any]  Destination[S]
)

func (e *Entity[S]) stamper() turn.Stamper { return (*entityStamper[S])(e) }
func (s *Single[S]) stamper() turn.Stamper { return (*singleStamper[S])(s) }

func (d *Destination[S]) stamper() turn.Stamper {
	if d.t.wave != 0 { // a shard
		return nil
	}
	return (*childStamper[S])(d)
}

func (e *entityStamper[S]) Stamp(ctx context.Context, query any, key turn.Key, deadline time.Time) (turn.Ticket, error) {
	return stampCall(ctx, (*Entity[S])(e), query, key, deadline)
}

func (s *singleStamper[S]) Stamp(ctx context.Context, query any, key turn.Key, deadline time.Time) (turn.Ticket, error) {
	return stampCall(ctx, (*Single[S])(s), query, key, deadline)
}

func (d *childStamper[S]) Name() string { return d.t.Name() }

func (d *childStamper[S]) Stamp(ctx context.Context, query any, key turn.Key, deadline time.Time) (turn.Ticket, error) {
	return stampCall(ctx, (*Destination[S])(d), query, key, deadline)
}

func stampCall(ctx context.Context, dest stamped, query any, key turn.Key, deadline time.Time) (turn.Ticket, error) {
	to, err := dest.locate(ctx)
	if err == nil {
		key, err = keyForCall(ctx, to, query, key, deadline)
	}
	if err != nil {
		return nil, err
	}
	t, err := ticketFor(ctx, to, query, key, deadline)
	recordTicket(ctx, t)
	return t, err
}

// ticketFor returns nil for a call that needs no stamp.
func ticketFor(ctx context.Context, to target, query any, key turn.Key, deadline time.Time) (turn.Ticket, error) {
	switch {
	case key.ID != "":
		if err := noteOwnEffect(ctx, to.name()); err != nil {
			return nil, err
		}
		return onceTicket(ctx, to, query, key, deadline)
	case ofPlace(query):
		return nil, nil
	}
	if c := liveCause(ctx); c != nil {
		return c.ticket(ctx, to.callee(), query, deadline)
	}
	readOnly, idempotent := markersOf(query)
	r := liveRun(ctx)
	if r != nil && !readOnly {
		return r.ticket(ctx, to.callee(), to.d.keepsReceipts(), query, deadline)
	}
	if r != nil && r.id != "" {
		return r.readTicket(ctx, to.callee(), query, deadline)
	}
	resends := to.d.saving == transactional && to.hasRows()
	if !resends && !idempotent && (r == nil || !to.hasRows()) { // the call is never resent, so there is no repeat to recognize
		return nil, nil
	}
	from := to.caller()
	t := &ticket{lane: &from.lanes[(maphash.String(laneSeed, to.d.name)+maphash.String(laneSeed, to.key))%callLanes], resends: resends}
	t.sort, t.caller, t.ttl = stampNumbered, from.id, time.Until(deadline)+clockSkew
	// A read can simply run again, and a process without rows has nowhere to store a reply.
	t.causeOnly, t.idempotent = readOnly || !to.hasRows(), idempotent
	if r != nil && to.hasRows() { // a request may read before it knows its user, and a batch has no id
		t.journal = readJournal{ctx, to.name(), placehook.ComparedValue(ctx, query)}
	}
	t.pending = from.acksFor(to.node)
	if t.pending != nil {
		t.acks = t.pending.take(nil) // before the call gets its number, which must be higher
	}
	t.seq, t.window = t.lane.begin(from)
	return t, nil
}

// markersOf calls the methods ReadOnly and Idempotent of a message. One whose method panics is neither.
func markersOf(query any) (readOnly, idempotent bool) {
	_ = guard.Call(func() {
		m, ok := query.(interface{ ReadOnly() bool })
		readOnly = ok && m.ReadOnly()
		i, ok := query.(banyan.Idempotent)
		idempotent = ok && i.Idempotent()
	})
	return readOnly, idempotent
}

var placePath = reflect.TypeFor[stamp]().PkgPath()

// ofPlace reports whether a message is one of this package that deals with repeats itself.
func ofPlace(query any) bool {
	t := reflect.TypeOf(query)
	return t == nil || t.PkgPath() == placePath && t != reflect.TypeFor[addJob]()
}
