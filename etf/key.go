// SPDX-License-Identifier: Apache-2.0

package etf

// Key spells a value's term as a string, the same for all terms that are [Equal], so that any term can be the key of a Go map:
// its encoding, with the keys of maps in order. [DecodeTerm] gives the term again. Its errors are those of [Marshal].
func Key(v any) (string, error) {
	switch v.(type) {
	case string, Atom, int: // most keys, and they have only one encoding
		b, err := Marshal(v)
		return string(b), err
	}
	t, err := TermOf(v)
	if err != nil {
		return "", err
	}
	b, err := Marshal(ordered(t))
	return string(b), err
}

// ordered puts the keys of all maps in a generic term in order.
func ordered(t any) any {
	each := func(list []any) []any {
		out := make([]any, len(list))
		for i, e := range list {
			out[i] = ordered(e)
		}
		return out
	}
	switch t := t.(type) {
	case Tuple:
		return Tuple(each(t))
	case List:
		return List(each(t))
	case ImproperList:
		return ImproperList{Elems: each(t.Elems), Tail: ordered(t.Tail)}
	case Map:
		m := make(Map, len(t))
		for i, p := range t {
			m[i] = Pair{ordered(p.Key), ordered(p.Value)}
		}
		return m.Sorted()
	case NativeRecord:
		t.Values = each(t.Values)
		return t
	case Fun:
		t.Free, t.Creator = each(t.Free), PID{} // who made it is no part of what it is
		return t
	}
	return t
}
