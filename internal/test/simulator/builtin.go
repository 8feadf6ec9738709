// SPDX-License-Identifier: Apache-2.0

package simulator

import (
	"bytes"
	"errors"

	"github.com/banyan-go/banyan/place"
)

// builtinKey returns the Nth key of one of Banyan's own kinds, or "".
func (o operator) builtinKey(a *Action) (string, error) {
	var keys []string
	for key, err := range o.remote.Keys(o.ctx, a.On, "", "") {
		if err != nil {
			return "", err
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return "", nil
	}
	return keys[a.N%len(keys)], nil
}

// deleteBuiltin deletes a key of one of Banyan's own kinds. That may be refused. The oracles judge the consequences.
func (o operator) deleteBuiltin(a *Action) error {
	key, err := o.builtinKey(a)
	if key == "" {
		return err
	}
	var deleted *run
	o.locked(func() {
		for _, r := range o.runs {
			if r.ref.String() == key && !r.deleted {
				r.deleted = true
				deleted = r
			}
		}
	})
	if a.On == runsKind && deleted == nil {
		return nil
	}
	err = o.remote.Delete(o.ctx, a.On, key)
	o.tracef("deletion of %s/%s: %v", a.On, key, err)
	o.locked(func() {
		if !errors.Is(err, place.ErrProtected) {
			o.deletedBuiltins = append(o.deletedBuiltins, a.On)
		} else if deleted != nil {
			deleted.deleted = false
		}
	})
	return nil
}

// editBuiltin sets a key of one of Banyan's own kinds to an empty state, or with an odd N restores it after a while.
// Both must be refused.
func (o operator) editBuiltin(a *Action) error {
	key, err := o.builtinKey(a)
	if key == "" {
		return err
	}
	if a.N%2 == 0 {
		return o.mustBeRefused(a, errorOf(o.remote.Set(o.ctx, a.On, key, []byte("{}"), place.AnyVersion)))
	}
	var backup bytes.Buffer
	if err := o.backUp(&backup); err != nil {
		return err
	}
	sleep(a.For)
	for e, err := range place.ReadBackup(&backup, a.On, func(k string) bool { return k == key }) {
		if err != nil {
			return err
		}
		return o.mustBeRefused(a, errorOf(o.remote.Restore(o.ctx, e, place.RestoreOptions{Reminders: true})))
	}
	return nil
}

func (o operator) mustBeRefused(a *Action, err error) error {
	if err == nil {
		o.locked(func() { o.fail(stateDiffers, []string{a.On}, "%v was not refused", a) })
	}
	if errors.Is(err, place.ErrProtected) {
		return nil
	}
	return err
}
