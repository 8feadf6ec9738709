// SPDX-License-Identifier: Apache-2.0

package codec

import "strconv"

// kept is what a stored value has beyond the fields that this build knows. It is a tree parallel to the encoding of
// the known fields, in which tags do not count. nil is the empty tree. A finished tree is never modified.
type kept struct {
	fields []entry          // of the struct here
	below  map[string]*kept // by the encoded key in a struct or map, or by indexKey in an array
}

func indexKey(i int) string { return strconv.Itoa(i) }

func (k *kept) child(key string) *kept {
	if k == nil {
		return nil
	}
	return k.below[key]
}

// with adds a child to a tree that is being built.
func (k *kept) with(key string, child *kept) *kept {
	if child == nil {
		return k
	}
	if k == nil {
		k = &kept{}
	}
	if k.below == nil {
		k.below = map[string]*kept{}
	}
	k.below[key] = child
	return k
}

// splice appends known, an encoding of the known fields, with the fields of k added.
func (k *kept) splice(b, known []byte) []byte {
	if k == nil {
		return append(b, known...)
	}
	r := reader{rest: known}
	for r.major() == majorTag {
		_, tag := r.head()
		b = appendTag(b, tag)
	}
	switch r.major() {
	case majorArray:
		items := r.items()
		b = appendLen(b, majorArray, len(items))
		for i, item := range items {
			b = k.child(indexKey(i)).splice(b, item)
		}
		return b
	case majorMap:
		entries := r.entries()
		for i, e := range entries {
			if child := k.below[string(e.key)]; child != nil {
				entries[i].value = child.splice(nil, e.value)
			}
		}
		return appendMap(b, append(entries, k.fields...))
	}
	return append(b, r.rest...)
}
