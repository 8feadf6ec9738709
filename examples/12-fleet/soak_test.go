// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/banyan-go/banyan/internal/test/harness"
)

var (
	soak = flag.Duration("soak", 0, "let devices report for so long while nodes are killed, paused, drained and cut off")
	seed = flag.Uint64("seed", 1, "of -soak")
)

// ledger is what one client knows of one device, to which nobody else reports.
type ledger struct {
	key        string
	value      int // the last one that was answered
	maybe      int // reports since that may have been counted
	token      uint64
	calls, bad int
	took       []time.Duration
}

// report has a device count one more, or reads it, and checks the answer.
func (l *ledger) report(f *fleet, r *rand.Rand) {
	var got struct {
		Value int
		Token uint64
		Maybe bool
		Error string
	}
	node := []string{"a", "b", "c"}[r.IntN(3)]
	add := r.IntN(4) > 0
	method, path := "GET", "/device/"+l.key
	if add {
		method, path = "POST", path+"/add"
	}
	began := time.Now()
	status, _ := f.nodes[node].Do(method, path, &got)
	l.calls++
	if status != http.StatusOK {
		l.bad++
		if add && (status == 0 || got.Maybe) {
			l.maybe++
		}
		return
	}
	l.took = append(l.took, time.Since(began))
	least := l.value
	if add {
		least++
	}
	if got.Value < least || got.Value > least+l.maybe {
		f.t.Errorf("%s %s at %s: %d, want %d to %d", method, path, node, got.Value, least, least+l.maybe)
	}
	if got.Token < l.token {
		f.t.Errorf("%s %s at %s: token %d after %d", method, path, node, got.Token, l.token)
	}
	l.maybe = max(l.maybe-max(got.Value-least, 0), 0)
	l.value, l.token = max(got.Value, l.value), max(got.Token, l.token)
}

// TestSoak: what was answered is there, nothing counts twice, and values, tokens and ticks only rise, whatever becomes
// of one node at a time.
func TestSoak(t *testing.T) {
	if *soak == 0 {
		t.Skip("it needs -soak 10m")
	}
	var as map[string]int
	kinds, cuts := []string{"killed", "paused", "drained"}, newCuts(t)
	if cuts != nil {
		kinds = append(kinds, "cut off")
		as = groups
	}
	f := newFleet(t, as)
	r := rand.New(rand.NewPCG(*seed, 0))
	var over atomic.Bool
	var work sync.WaitGroup
	ledgers := make([]*ledger, 64)
	for i := range ledgers {
		l := &ledger{key: fmt.Sprint("device-", i)}
		ledgers[i] = l
		mine := rand.New(rand.NewPCG(*seed, uint64(i)+1))
		work.Go(func() {
			for !over.Load() {
				l.report(f, mine)
				<-time.After(time.Duration(mine.IntN(40)) * time.Millisecond)
			}
		})
	}
	work.Go(func() {
		var last struct {
			Token uint64
			Ticks int
		}
		for !over.Load() {
			got := last
			node := []string{"a", "b", "c"}[rand.IntN(3)]
			if status, _ := f.nodes[node].Do("GET", "/leader", &got); status == http.StatusOK && (got.Token < last.Token || got.Ticks < last.Ticks) {
				t.Errorf("the leader is %+v after %+v", got, last)
			} else if got.Ticks >= last.Ticks {
				last = got
			}
			<-time.After(50 * time.Millisecond)
		}
	})
	faults := 0
	for end := time.Now().Add(*soak); time.Now().Before(end) && !t.Failed(); faults++ {
		<-time.After(time.Duration(1000+r.IntN(3000)) * time.Millisecond)
		n := []string{"a", "b", "c"}[r.IntN(3)]
		p, pause := f.nodes[n], time.Duration(r.IntN(6000))*time.Millisecond
		kind := r.IntN(len(kinds))
		t.Logf("%s %s: %s for %v", time.Now().Format("15:04:05.000"), n, kinds[kind], pause)
		switch kind {
		case 0:
			p.Kill()
		case 1:
			p.Signal(syscall.SIGSTOP)
		case 2:
			p.Signal(syscall.SIGTERM)
			if err := p.Wait(harness.Timeout); err != nil {
				t.Errorf("%s drains and ends with %v", n, err)
			}
		case 3:
			cuts.cut(t, n, p.Port)
		}
		<-time.After(pause)
		switch kind {
		case 1:
			p.Signal(syscall.SIGCONT)
		case 3:
			cuts.heal(t)
		default:
			f.start(n)
		}
		f.ask(n, "GET", "/ready")
	}
	over.Store(true)
	work.Wait()
	var took []time.Duration
	calls, bad, sum := 0, 0, 0
	for _, l := range ledgers {
		took = append(took, l.took...)
		calls = calls + l.calls
		bad = bad + l.bad
		sum = sum + l.value
	}
	slices.Sort(took)
	t.Logf("%d faults; %d requests, %d of them not answered or refused; %d reports counted; p50 %v, p99 %v, longest %v",
		faults, calls, bad, sum, took[len(took)/2], took[len(took)*99/100], took[len(took)-1])
}
