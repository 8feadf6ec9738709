// SPDX-License-Identifier: Apache-2.0

package placehook

// UniqueIndex is the stored condition of a unique index.
type UniqueIndex struct {
	Name string
	// Missing is the number of Shards in which it is not complete.
	Missing, Shards int
	// Duplicates is the number of values that several entities have. More says that the count stopped early.
	Duplicates int
	More       bool
}
