// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/internal/hint"
)

// internals is what the other packages of this module may use: see package friend. Encoder grants it.
type internals struct{}

//lint:ignore U1000 friend.Of uses it
type grant = friend.Grant[internals]

// Record makes the Encoder add hints to w, until it is reset or w is nil.
func (internals) Record(e *Encoder, w *hint.Writer) { e.hints = w }

// KeepTypes makes the Encoder write the types of untyped values, until it is reset.
func (internals) KeepTypes(e *Encoder, keep bool) { e.keepsTypes = keep }

// Apply makes the Decoder follow the hints of r, until it is reset or r is nil.
func (internals) Apply(d *Decoder, r *hint.Reader) { d.hints = r }

// FieldKey returns the key that a field with this name has in a map, unless its tag gives one.
func (internals) FieldKey(name string) string { return snake(name) }

// Unmarshal is the function of that name, and also reports whether a struct has ignored a key that it does not have.
func (internals) Unmarshal(data []byte, into any) (skipped bool, err error) { //lint:any as for Unmarshal
	_, err = standAlone(data, DefaultLimits(), func(d *Decoder) error {
		if err := d.Into(into); err != nil {
			return err
		}
		skipped = d.skipped
		return d.end()
	}, true)
	return skipped, err
}
