// SPDX-License-Identifier: Apache-2.0

package friend

// Grant has no size and no exported method. Make it the first field, where it needs no padding.
type Grant[T ~struct{}] struct{}

func (Grant[T]) granted() T { return T{} }

// Of returns the internals that Owner grants.
func Of[Owner interface{ granted() T }, T ~struct{}]() T { return T{} }
