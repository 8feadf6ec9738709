// SPDX-License-Identifier: Apache-2.0

package place

import "github.com/banyan-go/banyan/internal/itemcodec"

// Decode reads a value that a state holds as bytes in the format of job arguments. Use it in a Restore method to move
// such a value to a typed field.
//
// T may have gained or lost fields since the value was stored. Decode returns an error for any change that would
// misread it, such as a changed type or a renamed field.
func Decode[T any](data []byte) (T, error) { return itemcodec.Decode[T](data) }
