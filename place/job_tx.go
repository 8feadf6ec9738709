// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/codec"
	"github.com/banyan-go/banyan/internal/itemcodec"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/internal/txwork"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A transaction writes a job straight into the shard of its desk: see post_tx.go. Only a turn of the desk can change a
// name or a receipt, so a job that needs either is posted to the desk.

func init() { banyan.RegisterCast[postedJob](postedJobName) }

const postedJobName = "%banyan_posted_job"

// postedJob is an addJob as a post.
type postedJob struct {
	Add addJob
	// These are the fields that addJob does not store.
	Carried, ID, Instance string
	// Due is when the job is first due, however late the post arrives.
	Due int64
}

func (m postedJob) Cast(_ *desk, self *banyan.Self) error {
	m.Add.Carried = m.Carried
	m.Add.ID, m.Add.Instance = m.ID, m.Instance
	if m.Add.Delay > 0 {
		m.Add.Delay = max(activationOf(self).clock().Until(m.Due), 0)
	}
	return m.Add.apply(self, m.Due)
}

// addWithTx reports false if the job is to be added now.
func (j *Job[T]) addWithTx(ctx context.Context, item store.Item, arg T, o postOptions, inTurn bool, key []banyan.CallOption) (bool, error) {
	ctx = placehook.CompareAs[addJob](ctx, addedJob[T]{j.d.name, o.name, o.urgent, arg})
	alone := func(ctx context.Context, arg reflect.Value, key []banyan.CallOption) error {
		return j.enqueueDetached(ctx, item, *arg.Interface().(*T), o, nil, key)
	}
	return txJob{j.jobType, item, reflect.ValueOf(&arg).Elem(), o, inTurn, slices.Clone(key), alone}.join(ctx)
}

// txJob is the arguments of addWithTx without their types.
type txJob struct {
	*jobType
	item   store.Item
	value  reflect.Value // the argument
	option postOptions
	inTurn bool
	key    []banyan.CallOption
	alone  func(ctx context.Context, argPointer reflect.Value, key []banyan.CallOption) error
}

func (j txJob) join(ctx context.Context) (bool, error) {
	item, o := j.item, j.option
	inTurn, key := j.inTurn, j.key
	if o.check() != nil {
		return false, nil
	}
	office, err := j.officeOf(ctx)
	if err != nil && (!inTurn || j.d.job.limited()) { // the caller fails in the same way
		return false, nil
	}
	w := txWork{name: j.d.name, size: item.Size(), inTurn: inTurn}
	if o.named { // with a key, the desk may take it for a repeat
		w.named, w.replaces = digestOf(j.d.name, o.name), hooks.KeyOf(key).ID == ""
	}
	if err == nil {
		w.p = office.p
	}
	w.asRow = func(tx *db.Tx) (txwork.Work, error) {
		if hooks.KeyOf(key).ID == "" {
			if _, err := identifyDetached(ctx, tx, &item, o.name, j.value); err != nil {
				return txwork.Work{}, err
			}
		}
		return j.joinDesk(ctx, tx, office, item, j.value, o, key)
	}
	w.alone = func() (func(context.Context) error, error) {
		copied := reflect.New(j.arg)
		err := itemcodec.DecodeValue(item.Data, copied)
		return func(ctx context.Context) error {
			if !inTurn {
				return j.alone(ctx, copied, key)
			}
			a, _ := hooks.Sender(ctx).(*activation)
			if a == nil {
				return fmt.Errorf("place: add job %q: %w", j.d.name, errTurnKilled)
			}
			o.content = copied.Elem()
			return a.work().enqueueItem("job", item, o, nil)
		}, err
	}
	return j.joinJob(ctx, w)
}

// cancelWithTx reports false if the job is to be canceled now.
func (t *jobType) cancelWithTx(ctx context.Context, name string) (bool, error) {
	o := named(name)
	office, err := t.officeOf(ctx)
	if err != nil || o.check() != nil || !inTx(ctx) {
		return false, nil
	}
	w := txWork{p: office.p, name: t.d.name, size: store.Item{Named: name}.Size()}
	w.named, w.replaces = digestOf(t.d.name, name), true
	w.asRow = func(tx *db.Tx) (txwork.Work, error) {
		// It has the id of a post, by which a rerun of a turn does not cancel a later job.
		item := store.Item{To: deskKind, Key: t.d.name}
		if _, err := identifyDetached(ctx, tx, &item, name, reflect.Value{}); err != nil {
			return txwork.Work{}, err
		}
		noteCancellation(ctx, tx, t.d.name, name)
		return t.joinDesk(ctx, tx, office, store.Item{ID: item.ID, Instance: item.Instance}, reflect.Value{}, o, nil)
	}
	w.alone = func() (func(context.Context) error, error) {
		return func(ctx context.Context) error { return t.cancelAtDesk(ctx, name) }, nil
	}
	return t.joinJob(ctx, w)
}

func (t *jobType) joinJob(ctx context.Context, w txWork) (bool, error) {
	joined, err := w.join(ctx)
	if err != nil {
		err = fmt.Errorf("place: job %q: %w", t.d.name, err)
	}
	return joined, err
}

// joinDesk is sendToDesk as a part of tx. Its other arguments are those of deskRow.
func (t *jobType) joinDesk(ctx context.Context, tx *db.Tx, office *office, item store.Item, arg reflect.Value, o postOptions,
	once []banyan.CallOption) (txwork.Work, error) {
	row, err := t.deskRow(ctx, office, item, arg, o, once)
	if err != nil {
		return txwork.Work{}, err
	}
	return row.joinTo(ctx, tx)
}

// deskRow returns what a transaction writes for a job. The item has an id, unless it has a key. A cancellation has no
// arg.
func (t *jobType) deskRow(ctx context.Context, office *office, item store.Item, arg reflect.Value, o postOptions,
	once []banyan.CallOption) (txRow, error) {
	to, err := deskFor(ctx, t, office, item, o, once).locate(ctx)
	if err == nil {
		err = to.checkRows("a job")
	}
	if err != nil {
		return txRow{}, err
	}
	key := hooks.KeyOf(once)
	if !o.named && key.ID == "" {
		item.From = to.name()
		if err := o.applyTo(&item, to.p.clock); err != nil {
			return txRow{}, err
		}
		return txRow{to: to, item: item, content: arg}, nil
	}
	return t.postToDesk(ctx, to, item, arg, o, key)
}

// postToDesk returns the post that adds or cancels a job at the desk to.
func (t *jobType) postToDesk(ctx context.Context, to target, item store.Item, arg reflect.Value, o postOptions, key turn.Key) (txRow, error) {
	add := newAddJob(item, o)
	if key.ID != "" {
		item.ID, item.Instance = keyedJobID(ctx, to, key.ID, add), newInstance()
	}
	posted := postedJob{add, item.Carried, item.ID, item.Instance, storedTime(to.p.clock.Now().Add(o.delay))}
	data, err := codec.MarshalWithin(reflect.ValueOf(posted), wrapperLimit)
	if err != nil {
		return txRow{}, asCodecError(err)
	}
	post := store.Item{ID: deriveID(item.ID, "posted"), Instance: item.Instance, To: deskKind, Key: to.key, Name: postedJobName, Data: data}
	row := txRow{to: to, item: post, awaited: o.named, query: reflect.ValueOf(add), key: key}
	row.name = digestOf(t.d.name, o.name, strconv.FormatBool(arg.IsValid()))
	return row, nil
}

// keyedJobID returns the id that a desk gives to the job of a call with a key: see onceTicket and turnWork.identify.
func keyedJobID(ctx context.Context, desk target, key string, add addJob) string {
	root := digestOf(desk.name(), digestOf(key, contentOf(placehook.ComparedValue(ctx, add))), "")
	return idAt(digestOf(root, "", "", add.Job, ""), 1)
}
