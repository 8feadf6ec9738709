// SPDX-License-Identifier: Apache-2.0

package db

// storedIndex is an index in the definition of its table.
type storedIndex struct {
	Name string
}
