// SPDX-License-Identifier: Apache-2.0

package nodelocal

import "sync"

// Values is embedded in banyan.Node. It has no exported method, and is safe for concurrent use.
type Values struct{ byType sync.Map }

func (v *Values) localValues() *sync.Map { return &v.byType }

// Node is a *banyan.Node.
type Node interface{ localValues() *sync.Map }

// Set replaces the node's value of type T.
func Set[T any](n Node, value T) { n.localValues().Store((*T)(nil), value) }

// Get returns the node's value of type T, or the zero value.
func Get[T any](n Node) T {
	stored, _ := n.localValues().Load((*T)(nil))
	value, _ := stored.(T)
	return value
}

// Shared returns the node's *T, which the first call creates.
func Shared[T any](n Node) *T {
	if value := Get[*T](n); value != nil {
		return value
	}
	stored, _ := n.localValues().LoadOrStore((**T)(nil), new(T))
	return stored.(*T)
}
