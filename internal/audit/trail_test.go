// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
)

type piece bool

func (p piece) Unfinished() bool { return bool(p) }

func TestTrail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trail := NewTrail(slog.New(slog.DiscardHandler))
		trail.SetStoring(true)
		waits := 0
		for i := range 100 {
			if trail.Begin(Actor{}, Action{Name: "set", Object: fmt.Sprint(i)}).End(nil, nil) != nil {
				waits++
			}
		}
		for i := range 5 {
			trail.Begin(Actor{}, Action{Name: "get", Polled: true}).End(nil, nil)
			trail.Begin(Actor{}, Action{Name: "export", Continues: i > 0}).End(piece(i < 4), nil)
		}
		for i := range maxQueued {
			trail.Begin(Actor{}, Action{Name: fmt.Sprint(i)}).End(nil, nil)
		}
		entries, _ := trail.Take()
		got := ""
		for _, e := range append(entries[:4], entries[maxQueued:]...) {
			got += fmt.Sprintf("%s %s %d;", e.Action, e.Result, e.Count)
		}
		if got != "set ok 100;get ok 1;export started 1;export ok 1;audit gap failed 4;" || waits != 1 {
			t.Errorf("%d waits, entries %s", waits, got)
		}
	})
}

func TestRemoteUsersAreOnlyClaimed(t *testing.T) {
	for want, claim := range map[string]Claim{"a&b": {User: "a&b", Login: true}, "old@host": {}} {
		if a := DecodeClaim(claim.Encode()).Remote("old@host", nil); a.User != want || a.Proof != "claimed" {
			t.Errorf("%+v gives %+v", claim, a)
		}
	}
}
