// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/needs"
)

var (
	trades = flag.Uint64("trades", 3, "how many seeds transactions over groups have")
)

// trading is a run with transactions over groups.
func trading(seed uint64) Options {
	o := Options{Seed: seed, Groups: 3, Traders: 2, Length: 6 * time.Second, Heal: time.Second}
	if raceDetector {
		o.Length = 3 * time.Second
	}
	return o
}

// TestTradeInCalm: without faults each transaction comes through.
func TestTradeInCalm(t *testing.T) {
	o := trading(1)
	o.Calm, o.Length = true, time.Second
	s := seed(t, o, "")
	if st := s.Stats(); st.Unknown > 0 || st.Done < 100 {
		t.Errorf("in calm: %+v", st)
	}
}

// TestTrade: transactions over groups, whose coordinators die with their nodes and without, and the nemesis.
func TestTrade(t *testing.T) {
	needs.Time(t)
	n := *trades
	if raceDetector {
		n = min(n, 1)
	}
	var sum Stats
	for i := *first; i < *first+n; i++ {
		s := seed(t, troubled(trading(i)), fmt.Sprintf("-seed %d -trades 1", i))
		sum.add(s.Stats())
	}
	t.Logf("%+v", sum)
}

// TestSparseTrade: views that skip their validation are right, too.
func TestSparseTrade(t *testing.T) {
	needs.Time(t)
	var sum Stats
	for i := *first; i < *first+*trades; i++ {
		o := trading(i)
		sparse(&o)
		sum.add(seed(t, o, fmt.Sprintf("-seed %d -trades 1", i)).Stats())
	}
	if sum.Current == 0 {
		t.Error("every view was validated")
	}
	t.Logf("%+v", sum)
}

// TestTradePowerCuts: the power goes for all nodes at once, in the middle of transactions over groups; what was acknowledged is there, and what was not is whole or
// not there.
func TestTradePowerCuts(t *testing.T) {
	needs.Time(t)
	const each = 4
	var sum Stats
	for i := *first; sum.PowerCuts < *cuts/8 && !t.Failed(); i++ {
		o, flags := troubled(trading(i)), fmt.Sprintf("-seed %d -cuts 8", i)
		o.Calm, o.Cuts, o.Length = true, each, each*2500*time.Millisecond
		s := seed(t, o, flags)
		if s.Stats().PowerCuts < each {
			t.Errorf("seed %d: the power went %d times%s", i, s.Stats().PowerCuts, again(t.Name(), flags))
		}
		sum.add(s.Stats())
	}
	t.Logf("%+v", sum)
}

// TestTradeReplay: one seed is one run, with transactions, too.
func TestTradeReplay(t *testing.T) {
	needs.Time(t)
	o := trading(*first + 4)
	o.Length = 3 * time.Second
	flags := fmt.Sprintf("-seed %d", *first)
	if a, b := seed(t, o, flags), seed(t, o, flags); a.Hash() != b.Hash() {
		t.Errorf("seed %d is two runs%s", o.Seed, again(t.Name(), flags))
	}
}
