// SPDX-License-Identifier: Apache-2.0

package codec

// HasUnknown reports whether the loaded data, including the elements of each place.Map, has fields that this build
// does not know. ToJSON omits them, so an export and an import would lose them. Dropped fields do not count.
func (t *Tracker) HasUnknown() bool {
	for i := range t.typ.tables {
		if table := *t.slot(i); table != nil && table.foreign {
			return true
		}
	}
	return t.kept.hasFields()
}

func (k *kept) hasFields() bool {
	if k == nil {
		return false
	}
	for _, child := range k.below {
		if child.hasFields() {
			return true
		}
	}
	return len(k.fields) > 0
}
