// SPDX-License-Identifier: Apache-2.0

package guarantees

const tableHistories = "db.TestTableHistories"

// tableMutations break the guarantees of indexes and followers. They show that the checker of histories can fail.
var tableMutations = []mutation{
	{61, "query-ignores-pending-rows", tableHistories, change("db/index_read.go",
		`if slices.Contains(tx.nonePending, stored.ID) {`,
		`if BUG || slices.Contains(tx.nonePending, stored.ID) {`)},
	{61, "range-of-entries-is-not-validated", tableHistories, change("db/index_read.go",
		`return tx.rows(scans, q.backward, yield)`,
		`err := tx.rows(scans, q.backward, yield)
		for _, s := range scans {
			if p := tx.parts[tx.layout().GroupOf(s.From)]; BUG && err == nil {
				p.scans = p.scans[:len(p.scans)-1]
			}
		}
		return err`)},
	{61, "other-build-leaves-no-pending-entry", tableHistories, change("db/index_write.go",
		`} else if !w.Delete {`,
		`} else if !w.Delete && !BUG {`)},
	{61, "delete-leaves-its-record", tableHistories, change("db/index_write.go",
		`return append(writes, txn.Write{Key: record, Delete: true}), nil`,
		`if BUG {
			return writes, nil
		}
		return append(writes, txn.Write{Key: record, Delete: true}), nil`)},
	{61, "build-skips-old-rows", tableHistories, change("db/index_build.go",
		`			if unrecorded {`,
		`			if unrecorded && !BUG {`)},
	{62, "free-value-is-not-validated", tableHistories, change("db/index_write.go",
		`return tx.writeAll(writes)`,
		`for _, w := range writes {
			if p := tx.parts[tx.layout().GroupOf(w.Key)]; BUG && p != nil && w.Key[txn.PrefixLen] == letterEntry {
				delete(p.reads, string(w.Key))
			}
		}
		return tx.writeAll(writes)`)},
	{62, "check-ignores-rows-without-entries", tableHistories, change("db/index_read.go",
		`if err != nil || !q.values.has(value) {`,
		`if err != nil || !q.values.has(value) || BUG && q.lenient {`)},
	{63, "journal-omits-deletions", tableHistories, change("db/table_journal.go",
		`js.add(j, key)`,
		`if !BUG || kind == pebble.InternalKeyKindSet {
			js.add(j, key)
		}`)},
	{63, "new-group-is-not-followed", tableHistories, change("db/table_feed_part.go",
		`f.startReader(ctx, next)`,
		`if !BUG {
			f.startReader(ctx, next)
		}`)},
	{63, "scan-reports-no-deletions", "db.TestSlowFollowerScans", change("db/table_follow_parts.go",
		`for key := range missing {`,
		`if BUG {
			clear(missing)
		}
		for key := range missing {`)},
}
