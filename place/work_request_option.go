// SPDX-License-Identifier: Apache-2.0

package place

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/placehook"
	"github.com/banyan-go/banyan/internal/turn"
	"github.com/banyan-go/banyan/place/internal/store"
)

// A call with service.Once has its receipt under the request's key. Without the option, it has it under an id that
// derives from the key. A deploy may add or drop the option between a request and its repeat, so the first call of a
// type to a receiver looks for the receipt of the other form, and takes that form if there is one.
//
// The caller looks, and not the receiver, whose build may know only one of the forms.

// requestOption is what a request's run knows about its key as an option.
type requestOption struct {
	// key is that of service.Once or service.OnceFor. It is set with the run's workID.
	key turn.Key

	mu    sync.Mutex
	taken map[string]bool // the receivers to which this run has sent a call with the key
}

// take reports whether the run is the first to use its key at a receiver.
func (o *requestOption) take(to string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.taken[to] {
		return false
	}
	if o.taken == nil {
		o.taken = map[string]bool{}
	}
	o.taken[to] = true
	return true
}

// keyForCall returns the key with which a call must be sent, or zero. key is that of its option.
func keyForCall(ctx context.Context, to target, query any, key turn.Key, deadline time.Time) (turn.Key, error) {
	r := requestOf(ctx)
	if r == nil || to.space == nil || !to.hasRows() || ofPlace(query) {
		return key, nil
	}
	if _, addsJob := query.(addJob); addsJob { // the forms use different desks: see optionOfJob
		return key, nil
	}
	if readOnly, _ := markersOf(query); readOnly {
		return key, nil
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return r.chooseKey(ctx, to, to, query, key)
}

// requestOf returns the run of ctx if it is that of a request.
func requestOf(ctx context.Context) *workRun {
	if r := liveRun(ctx); r != nil && r.option != nil {
		return r
	}
	return nil
}

// chooseKey is keyForCall for a call that goes to keyed with a key, and to plain without.
func (r *workRun) chooseKey(ctx context.Context, keyed, plain target, query any, key turn.Key) (turn.Key, error) {
	if err := r.ready(); err != nil {
		return key, err
	}
	own := r.option.key
	if key.ID != "" && key.ID != own.ID {
		return key, nil
	}
	prefix := digestOf(r.sends, plain.name(), seriesName(query))
	r.mu.Lock()
	begun := r.numbers.series[keyOf(prefix)] != nil
	r.mu.Unlock()
	if begun {
		return key, nil
	}
	first := stamp{sort: stampDerived, id: callID(prefix, 1)}
	if key.ID != "" {
		_, found, err := plain.receipt(ctx, first.receiptID())
		if found {
			return turn.Key{}, nil
		}
		r.option.take(keyed.name())
		return key, err
	}
	stored, found, err := keyed.receipt(ctx, (&stamp{sort: stampOnce, id: own.ID}).receiptID())
	if !found || !isReceiptOfType(ctx, stored, query) {
		return key, err
	}
	// The route may make one call in each form.
	_, found, err = plain.receipt(ctx, first.receiptID())
	if found || err != nil || !r.option.take(keyed.name()) {
		return key, err
	}
	return own, nil
}

// receipt reads a receipt that has an outcome and has not expired.
func (t target) receipt(ctx context.Context, id string) (_ store.Receipt, found bool, _ error) {
	r, found, err := t.space.Receipt(ctx, t.key, id)
	return r, found && len(r.Outcome) > 0 && r.Expires > storedTime(t.p.clock.Now()), err
}

// isReceiptOfType reports whether the receipt of a key may be that of a message of the same type as query.
func isReceiptOfType(ctx context.Context, r store.Receipt, query any) bool {
	digest, own, err := describeKeyed(ctx, query)
	if err != nil || digest == r.Digest {
		return err == nil
	}
	stored := parseDetail(r.Detail)
	if own.columns == "" || stored.columns == "" { // it cannot be told, and a refusal is better than a second effect
		return true
	}
	// The column of the message itself has its name. For a struct, it has nothing else.
	if placehook.ComparedValue(ctx, query).Kind() != reflect.Struct {
		return true
	}
	root := detail{columns: rootColumn(own.columns)}
	return root.columns == "" || root.agrees(stored)
}

// rootColumn returns the column with the empty path, or "".
func rootColumn(columns string) string {
	path := string(appendColumn(nil, "", nil)[:pathSize])
	for ; columns != ""; columns = columns[columnSize:] {
		if columns[:pathSize] == path {
			return columns[:columnSize]
		}
	}
	return ""
}

// optionOfJob is keyForCall for a job. once has its option, if there is one.
func optionOfJob(ctx context.Context, t *jobType, office *office, item store.Item, o postOptions, once []banyan.CallOption) ([]banyan.CallOption, error) {
	r := requestOf(ctx)
	if r == nil || item.Name == "" { // no option applies to a cancellation
		return once, nil
	}
	keyed, err := deskFor(ctx, t, office, item, o, []banyan.CallOption{Once("")}).locate(ctx)
	if err != nil {
		return once, err
	}
	plain, err := deskFor(ctx, t, office, item, o, nil).locate(ctx)
	if err != nil {
		return once, err
	}
	ctx, cancel := context.WithTimeout(ctx, store.Timeout)
	defer cancel()
	given := hooks.KeyOf(once)
	key, err := r.chooseKey(ctx, keyed, plain, newAddJob(item, o), given)
	switch {
	case err != nil || key.ID == given.ID:
		return once, err
	case key.ID == "":
		return nil, nil
	}
	return []banyan.CallOption{hooks.Once(key)}, nil
}
