// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/place/internal/store"
)

// Two transactions that both commit may write the same post: for a repeated request with an idempotency key, or for a
// turn that runs again. Such a post has the stamp of a call, and its receiver keeps the receipt of that call.
//
// The stamp wraps the message. A node of an earlier release then waits for another build, and does not ignore it.

const oncePostName = "%banyan_once_post"

// oncePost is the data of a post with a stamp.
type oncePost struct {
	Stamp  []byte
	Name   string
	Fields int
	Data   []byte
	// Position is a second stamp, or empty: see positionStamp.
	Position []byte
}

// wrapperLimit is for a value that contains an encoded message or argument, whose size has been checked.
var wrapperLimit = codec.Limit{Bytes: 2 * maxItem, What: "the message"}

func wrapOnce(item *store.Item, stamp, position string) error {
	wrapped := oncePost{[]byte(stamp), item.Name, item.Fields, item.Data, []byte(position)}
	data, err := codec.MarshalWithin(reflect.ValueOf(wrapped), wrapperLimit)
	item.Name = oncePostName
	item.Fields = 0
	item.Data = data
	return asCodecError(err)
}

// unwrapOnce returns the message of a post, and its stamp if it has one.
func unwrapOnce(name string, fields int, data []byte) (m oncePost, err error) {
	if name != oncePostName {
		return oncePost{Name: name, Fields: fields, Data: data}, nil
	}
	err = decodeItem(data, reflect.ValueOf(&m))
	return m, err
}

// rerunnable returns the cause of ctx if a rerun of its turn must not repeat work.
func rerunnable(ctx context.Context) *cause {
	if c := liveCause(ctx); c != nil && c.a.asTarget().hasRows() {
		return c
	}
	return nil
}

// ticket returns what makes a post take effect once, or nil if no other transaction can write it.
func (r txRow) ticket(ctx context.Context) (*ticket, error) {
	t, err := r.newTicket(ctx)
	if err != nil || t == nil || !t.late {
		return t, err
	}
	_, err = t.journal.Replay(new(bool)) // its receipt may have expired
	return nil, t.End(err)
}

func (r txRow) newTicket(ctx context.Context) (*ticket, error) {
	if r.key.ID != "" {
		stamped, err := onceTicket(ctx, r.to, r.query.Interface(), r.key, time.Now().Add(store.Timeout))
		t, _ := stamped.(*ticket)
		return t, err
	}
	c := rerunnable(ctx)
	if c == nil || r.item.To == "" {
		return nil, nil
	}
	trail, err := c.loadTrail()
	if err != nil {
		return nil, err
	}
	id := deriveID("transaction", r.item.ID, c.instance)
	t := &ticket{stamp: stamp{sort: stampDerived, id: id, ttl: max(time.Until(c.until), c.workTTL)}}
	return t, t.follow(ctx, trail, r.to.name())
}

// positionStamp returns a stamp for the post of a turn that does not depend on its content, or "". By that, a rerun is
// recognized on a build whose message has other fields. It cannot be the only stamp, because goroutines post in any
// order.
func (r txRow) positionStamp(ctx context.Context, tx *db.Tx, first stamp) string {
	c := rerunnable(ctx)
	if c == nil || first.sort != stampDerived || !r.content.IsValid() {
		return ""
	}
	position := c.added.nextIn(tx, digestOf(c.root(), "position", r.item.To, r.item.Key, messageName(r.content.Type())))
	s := stamp{sort: stampDerived, id: deriveID(position, c.instance), ttl: first.ttl}
	s.fingerprint = nestedFingerprint(r.content)
	return s.encode()
}

// isFromOtherBuild reports whether another build has sent a post at the position of a stamp. If not, it returns the
// receipts for that position.
func (l *callLedger) isFromOtherBuild(text []byte) (repeated bool, _ []store.Receipt, _ error) {
	if len(text) == 0 {
		return false, nil, nil
	}
	s, err := parseStamp(string(text))
	if err != nil {
		return false, nil, fmt.Errorf("invalid stamp: %w", err)
	}
	found, err := l.receiptOf("", &s)
	if err != nil {
		return false, nil, err
	}
	if found.Outcome != nil && found.Digest != s.digest && s.matches(fingerprint{found.Digest, found.Detail}) {
		return true, nil, nil
	}
	return false, l.receiptsOfPost(s), nil
}

func (l *callLedger) receiptsOfPost(s stamp) []store.Receipt {
	reply := true // of each call that a post stands for
	receipt := store.Receipt{ID: s.receiptID(), Expires: storedTime(l.a.clock().Now().Add(s.ttl)), Digest: s.digest,
		Detail: s.storedDetail(), Outcome: encodeOutcome(&reply, nil)}
	return l.withCopy("", &s, receipt)
}

// handleOnce runs the handler of a post, unless a call or a post with its stamp has taken effect.
func (l *callLedger) handleOnce(m oncePost, handle func() error) error {
	a := l.a
	if len(m.Stamp) == 0 {
		return handle()
	}
	s, err := parseStamp(string(m.Stamp))
	if err != nil {
		return fmt.Errorf("invalid stamp: %w", err)
	}
	switch found, err := l.receiptOf("", &s); {
	case err != nil:
		return err
	case found.Outcome == nil:
	case s.sort == stampOnce && !s.matches(fingerprint{found.Digest, found.Detail}):
		return Permanent(s.mismatch())
	default:
		a.createsNothing()
		a.machine.setEvent(false)
		l.renew(&stampedCall{stamp: s}, found)
		return nil
	}
	repeated, ofPosition, err := l.isFromOtherBuild(m.Position)
	if err != nil {
		return err
	}
	if repeated {
		a.createsNothing()
		a.machine.setEvent(false)
	} else if err := handle(); err != nil || hooks.Taken(a.self) {
		return err
	}
	if s.sort == stampOnce {
		s.ttl = max(s.ttl, a.d.keepsReceipts())
	}
	a.work().addReceipts(append(l.receiptsOfPost(s), ofPosition...)...)
	return nil
}

// dropLetterOfCopy is called when a post has taken effect. The dead letter of another copy of it could be retried after
// the receipt has expired. It stays in the shard where it has failed, which may have been split since.
func (c *courier) dropLetterOfCopy(post store.Item) error {
	if post.Name != oncePostName {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.Context(), store.Timeout)
	defer cancel()
	return c.t.store.DeleteLetterOfCopy(ctx, post)
}
