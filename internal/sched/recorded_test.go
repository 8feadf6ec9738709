// SPDX-License-Identifier: Apache-2.0

package sched

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

var record = flag.Bool("record", false, "run the loads of TestRecordedLoads, and rewrite testdata")

// The recordings have the observations of one flow on two CPUs, one in each line.
const (
	recordedCPUs = 2
	recordedTime = 1500 * ms
	recordedHead = "elapsed_ns cpus blocked runnable computing overdue threads newly_blocked cpu_ns started finished"
	recordedLine = "%d %d %d %d %d %d %d %d %d %d %d"
)

// The limits that follow from what the monitor has observed under real loads.
func TestRecordedLoads(t *testing.T) {
	waits := load{tasks: 2000, wait: 100 * ms, period: time.Second}
	for name, c := range map[string]struct {
		loads []load // the first is recorded
		// The bounds of the median, over the last two thirds, of the limit beyond the blocked turns.
		least, most int
	}{
		"io-next-to-handlers":   {[]load{waits, {tasks: 100, before: forever}}, 200, 20_000},
		"io-next-to-goroutines": {[]load{waits, {tasks: 2, before: forever, foreign: true}}, 200, 20_000},
		"computing":             {[]load{{tasks: 1000, before: 20 * ms}}, 1, recordedCPUs},
		"endless":               {[]load{{tasks: 100, before: forever}}, 1, recordedCPUs},
		"mixed":                 {[]load{{tasks: 1000, before: ms, wait: 50 * ms, after: ms}}, 10, 200},
	} {
		t.Run(name, func(t *testing.T) {
			path := "testdata/" + name + ".txt"
			if *record {
				writeRecording(t, path, runLoads(c.loads))
			}
			l := newLimiter(recordedCPUs, false)
			var elapsed time.Duration
			var below, above, all int
			for _, o := range readRecording(t, path) {
				l = l.next(o, crowd{})
				elapsed += o.Elapsed
				if elapsed < recordedTime/3 {
					continue
				}
				all++
				switch allowed := int(l.limit) - o.Blocked; {
				case allowed < c.least:
					below++
				case allowed > c.most:
					above++
				}
			}
			if all == 0 || below > all/2 || above > all/2 {
				t.Errorf("of %d limits, %d are below %d, and %d above %d", all, below, c.least, above, c.most)
			}
		})
	}
}

func readRecording(t *testing.T, path string) (all []observation) {
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(strings.TrimSpace(string(data)), "\n")[1:] {
		var o observation
		_, err := fmt.Sscanf(line, recordedLine, &o.Elapsed, &o.CPUs, &o.Blocked, &o.Runnable, &o.Computing,
			&o.Overdue, &o.Threads, &o.NewlyBlocked, &o.CPU, &o.Started, &o.Finished)
		if err != nil {
			t.Fatalf("%s: %q: %v", path, line, err)
		}
		all = append(all, o)
	}
	return all
}

func writeRecording(t *testing.T, path string, all []observation) {
	text := []byte(recordedHead + "\n")
	for _, o := range all {
		text = fmt.Appendf(text, recordedLine+"\n", o.Elapsed, o.CPUs, o.Blocked, o.Runnable, o.Computing,
			o.Overdue, o.Threads, o.NewlyBlocked, o.CPU, o.Started, o.Finished)
	}
	if err := os.WriteFile(path, text, 0o644); err != nil {
		t.Fatal(err)
	}
}

// runLoads runs the loads in real time, and returns the observations of the first.
func runLoads(loads []load) (all []observation) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(recordedCPUs))
	s := New(recordedCPUs, turn)
	recorded := NewKey()
	s.mu.Lock()
	s.record = func(f *flow, o observation) {
		if f == s.flowByID[recorded<<1].Load() {
			all = append(all, o)
		}
	}
	s.mu.Unlock()
	var stop atomic.Bool
	startLoad(s, loads[0], recorded, &stop)
	for _, l := range loads[1:] {
		startLoad(s, l, NewKey(), &stop)
	}
	<-time.After(recordedTime)
	s.mu.Lock()
	s.record = nil
	s.mu.Unlock()
	stop.Store(true)
	s.Close()
	return all
}

func startLoad(s *Scheduler, l load, key Key, stop *atomic.Bool) {
	compute := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end) && !stop.Load(); {
			continue
		}
	}
	for range l.tasks {
		if l.foreign {
			go compute(l.before)
			continue
		}
		j := &job{}
		ready := func() { s.Ready(&j.Task, nil) }
		j.run = func(c *Coro) bool {
			began := time.Now()
			compute(l.before)
			if l.wait > 0 && !stop.Load() {
				<-time.After(l.wait)
			}
			compute(l.after)
			c.Progress()
			c.Settle()
			if !stop.Load() {
				time.AfterFunc(l.period-time.Since(began), ready)
			}
			return false
		}
		SetKey(&j.Task, key)
		time.AfterFunc(rand.N(l.period+1), ready)
	}
}
