// SPDX-License-Identifier: Apache-2.0

package store

import (
	"fmt"
	"testing"
)

// Each reminder is in the rows of its shard, and in those of no other kind, whatever kinds and keys are called.
func TestReminderRows(t *testing.T) {
	const shards = 7
	kinds := []string{"a", "a/001", "a/1", "a/0ff/b", "b", "b/fff"}
	for _, kind := range kinds {
		for i := range 500 {
			key := fmt.Sprint(i)
			if i%2 == 0 {
				key = fmt.Sprintf("%03x/%d", i*7%Buckets, i)
			}
			row := hintKey(hintPrefixes(kind)[0], key)
			for _, k := range kinds {
				for s := range shards {
					got, within := hintedKey(hintPrefixes(k)[0], row)
					within = within && got == key &&
						row >= hintBound(hintPrefixes(k)[0], s, shards) && row < hintBound(hintPrefixes(k)[0], s+1, shards)
					if want := k == kind && s == BucketOf(key)*shards/Buckets; within != want {
						t.Fatalf("%s of kind %s in shard %d of kind %s: %v", key, kind, s, k, within)
					}
				}
			}
		}
	}
}
