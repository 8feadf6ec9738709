// SPDX-License-Identifier: Apache-2.0

package store

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestInboxLargerThanOnePage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		space := declare(t, openStore(t, openDB(t)), Kind{Name: "k", Shards: 1})
		const streams, each = 500, 9 // the page ends within a stream
		post := func(stream, n int) Delivery {
			return Delivery{Stream: fmt.Sprintf("%04d", stream), Seq: Seq(fmt.Sprint(n))}
		}
		var rows []Row
		for i := range streams * each {
			rows = append(rows, Row{Key: post(i/each, i%each).key(), Value: []byte{1}})
		}
		first, err := hold(space, 1)[0].Rows()
		must(t, err)
		must(t, await(t.Context(), func(done func(error)) { first.Commit(rows, done) }))

		s := hold(space, 2)[0]
		for stream := range streams + 1 {
			for n := range each + 1 {
				want, isNew := stream < streams && n < each, s.IsNew(post(stream, n), "")
				got, err := s.Delivered(t.Context(), post(stream, n), "")
				must(t, err)
				if got != want || isNew && want || n == each && !isNew {
					t.Fatalf("%+v: delivered %v, new %v; want delivered %v", post(stream, n), got, isNew, want)
				}
			}
		}
	})
}

func TestLateCommitSharesTheNextOneOrIsMadeAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := hold(declare(t, openStore(t, openDB(t)), Kind{Name: "k", Shards: 1}), 1)[0]
		e := put(t, s, "key", record("a"))
		for _, company := range []bool{true, false} {
			began, done := time.Now(), make(chan error, 1)
			s.Forget([]Key{Delivery{Stream: "s", Seq: "1"}.key()}, func(err error) { done <- err })
			want := rideTime
			if company {
				must(t, save(e, record("b")))
				want = 0
			}
			must(t, <-done)
			if time.Since(began) != want {
				t.Errorf("with another commit: %v; took %v, want %v", company, time.Since(began), want)
			}
		}
	})
}
