// SPDX-License-Identifier: Apache-2.0

package store

import (
	"fmt"
	"testing"
	"testing/synctest"
)

func TestAcceptanceIsOfOneRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const restored = 946684800000000
		d := openStore(t, openDB(t))
		declare(t, d, Kind{Name: "k", Shards: 1})
		expect := func(at int64, want bool) {
			t.Helper()
			if got, err := d.RestoreAccepted(t.Context(), at); got != want || err != nil {
				t.Errorf("restore at %d: got %v, %v; want %v", at, got, err, want)
			}
		}
		expect(restored, false)
		must(t, d.AcceptRestore(t.Context(), restored))
		expect(restored, true)
		expect(restored+1, false)
		expect(restored-1, false) // the clock of a later restore may be behind

		d.db.Close()
		if got, err := d.RestoreAccepted(t.Context(), restored); got || err == nil {
			t.Errorf("with a closed database: got %v, %v; want false and an error", got, err)
		}
		key, err := hooks.EncodeKey(acceptedKey())
		must(t, err)
		compareStored(t, fmt.Sprintf("%+q\n  %x\n", key, acceptedValue(restored)), "accepted.txt")
	})
}
