// SPDX-License-Identifier: Apache-2.0

package etf

import (
	"reflect"
	"unsafe"

	"github.com/banyan-go/banyan/internal/typereg"
)

// ReadField decodes one field of a struct that an earlier release of package place stored. term has no version byte.
func (internals) ReadField(f reflect.StructField, term []byte, p unsafe.Pointer) error {
	tag, err := parseTag(f, f.Name)
	if err != nil {
		return err
	}
	planMu.Lock()
	c := compiler{seen: map[planKey]*plan{}, generation: typereg.Generation()}
	field, err := c.plan(f.Type, tag.as, f.Name)
	planMu.Unlock()
	if err != nil {
		return err
	}
	if tag.empty != "" {
		field = withEmpty(field, "")
	}
	var d Decoder
	d.Reset(term, nil, Limits{})
	return field.dec(&d, p)
}
