// SPDX-License-Identifier: Apache-2.0

package ets

import (
	"iter"
	"maps"
)

// perKey is what a block notes for some of its keys. Unlike a map it can find NaN, of which an ordered table has one
// row. nil is empty.
type perKey[K comparable, T any] struct {
	of     map[K]T
	hasNaN bool
	key    K // the NaN
	nan    T
}

func (p *perKey[K, T]) get(k K) (t T, ok bool) {
	if p == nil {
		return t, false
	}
	if k == k {
		t, ok = p.of[k]
		return t, ok
	}
	if !p.hasNaN {
		return t, false
	}
	return p.nan, true
}

// with notes t for k, in p or, if that is nil, a new one.
func (p *perKey[K, T]) with(k K, t T) *perKey[K, T] {
	if p == nil {
		p = &perKey[K, T]{of: make(map[K]T)}
	}
	if k == k {
		p.of[k] = t
	} else {
		p.hasNaN, p.key, p.nan = true, k, t
	}
	return p
}

func (p *perKey[K, T]) del(k K) {
	switch {
	case p == nil:
	case k == k:
		delete(p.of, k)
	default:
		p.hasNaN = false
	}
}

func (p *perKey[K, T]) clone() *perKey[K, T] {
	if p.len() == 0 {
		return nil
	}
	c := *p
	c.of = maps.Clone(p.of)
	return &c
}

func (p *perKey[K, T]) len() int {
	switch {
	case p == nil:
		return 0
	case p.hasNaN:
		return len(p.of) + 1
	}
	return len(p.of)
}

// all gives what is noted, in no order. The body may delete.
//
//go:noinline
func (p *perKey[K, T]) all() iter.Seq2[K, T] {
	return func(yield func(K, T) bool) {
		if p == nil {
			return
		}
		for k, t := range p.of {
			if !yield(k, t) {
				return
			}
		}
		if p.hasNaN {
			yield(p.key, p.nan)
		}
	}
}
