// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/banyan-go/banyan/db"
)

// TestPausedBackupKeepsDamage checks that the new checksums of the copy do not make a corrupt backup valid.
func TestPausedBackupKeepsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, s := newShard(t, 0)
		put(t, s, "k", record("the only state"))
		var b bytes.Buffer
		must(t, d.db.Backup(t.Context(), &b))
		whole := b.Bytes()
		flipped := slices.Clone(whole)
		flipped[bytes.Index(whole, []byte("the only state"))] ^= 1
		for name, test := range map[string]struct {
			backup []byte
			want   error
		}{
			"whole":       {whole, nil},
			"truncated":   {whole[:len(whole)-1], db.ErrBackup},
			"flipped bit": {flipped, db.ErrBackup},
		} {
			paused, err := PausedBackup(bytes.NewReader(test.backup), "all")
			must(t, err)
			target := openDB(t)
			if err := target.Restore(t.Context(), paused); !errors.Is(err, test.want) {
				t.Errorf("%s: got %v, want %v", name, err, test.want)
			}
			tables, err := target.Tables(t.Context())
			must(t, err)
			restored := slices.ContainsFunc(tables, func(table db.TableInfo) bool { return table.Name == shardsTable })
			if restored != (test.want == nil) {
				t.Errorf("%s: the table of shards is restored: %v", name, restored)
			}
		}
	})
}
