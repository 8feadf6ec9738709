// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
)

func TestSmoke(t *testing.T) {
	needs.Time(t)
	c := config{duration: 4 * time.Second, hold: time.Second, faults: []string{"kill", "pause", "drain"},
		failovers: 1, clients: 4, seed: 1}
	if err := run(t.Context(), c); err != nil {
		t.Fatal(err)
	}
}

func TestAuditFindsErrors(t *testing.T) {
	first, second := order{1, "e0", 7, "w0", 100}, order{2, "e0", 8, "w0", 100}
	for want, inject := range map[string]func(*books, *shoppers){
		"":                         func(*books, *shoppers) {},
		"cents, want":              func(b *books, _ *shoppers) { b.balances["w0"]++ },
		"has no receipt":           func(b *books, _ *shoppers) { delete(b.receipts, first) },
		"not stable":               func(b *books, _ *shoppers) { b.receipts[first] = []string{"x", "y"} },
		"but not the seat":         func(b *books, _ *shoppers) { b.receipts[second] = []string{"y"} },
		"neither sold nor expired": func(b *books, _ *shoppers) { clear(b.expired) },
		"no client placed it":      func(_ *books, s *shoppers) { s.orders[0] = []order{second} },
		"follows order 2":          func(_ *books, s *shoppers) { s.orders[0] = []order{first, second, second} },
	} {
		s := &shoppers{deposits: map[string]int64{"w0": ampleFunds}, orders: map[int][]order{0: {second, first}}}
		b := &books{
			sold:     map[int]map[int]string{0: {7: "w0"}},
			balances: map[string]int64{"w0": ampleFunds - 100},
			receipts: map[order][]string{first: {"x", "x"}},
			expired:  map[order]bool{{ID: 2, Event: "e0"}: true},
		}
		inject(b, s)
		if err := b.check(s); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}
