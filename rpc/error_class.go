// SPDX-License-Identifier: Apache-2.0

package rpc

import (
	"slices"

	"github.com/banyan-go/banyan/etf"
	"github.com/banyan-go/banyan/internal/errclass"
)

// The class of a function's error travels in the location of its stack frame, a list that Erlang allows to be extended.

const classKey etf.Atom = "banyan_class"

// locationOf returns the location for a function that has returned err. It is empty for a plain error.
func locationOf(err error) etf.List {
	class := errclass.Of(err)
	if !slices.ContainsFunc(class, func(b byte) bool { return b != 0 }) {
		return etf.List{}
	}
	return etf.List{etf.Tuple{classKey, class}}
}

// classIn returns the class that locationOf has put into a stack, or nil.
func classIn(stack etf.List) []byte {
	if len(stack) == 0 {
		return nil
	}
	frame, _ := stack[0].(etf.Tuple)
	if len(frame) != 4 {
		return nil
	}
	location, _ := frame[3].(etf.List)
	for _, item := range location {
		if pair, _ := item.(etf.Tuple); len(pair) == 2 && etf.Equal(pair[0], classKey) {
			class, _ := pair[1].([]byte)
			return class
		}
	}
	return nil
}

// leavesAt returns the sentinels that a Banyan node has appended to the tuple of an exception, or nil.
func leavesAt(t etf.Tuple, i int) []byte {
	if i >= len(t) {
		return nil
	}
	leaves, _ := t[i].([]byte)
	return leaves
}
