// SPDX-License-Identifier: Apache-2.0

package sysmon

import "time"

// Limits holds the thresholds at which alarms are raised and cleared. A zero field selects the default, and a negative
// one disables the alarm.
type Limits struct {
	// Queue is the mailbox length that raises [LongQueue]. The default is 10,000. The alarm clears at a tenth of
	// it.
	Queue int
	// Delay is the time in a server's mailbox that raises [LongQueue], regardless of the mailbox length. The
	// default is 5 s. The alarm clears at a fifth of it.
	Delay time.Duration
	// Handler is the time in one handler that raises [LongHandler]. The default is 3 s.
	Handler time.Duration
	// Crashes is the number of crashes of a child within ten seconds that raises [Crashing]. The default is 3.
	Crashes int
	// Hot is the rate, in messages per second, that raises [HotProcess] for a process that receives at least four
	// fifths of the messages to its type. The default is 1,000.
	Hot int
	// Latency is the 99th percentile of goroutine scheduling latency that raises [SlowNode] if it lasts for two
	// seconds. The default is 100 ms. The alarm clears at a third of it.
	Latency time.Duration
	// Memory is the size of the live heap, as a fraction of Go's memory limit, that raises [Memory]. It has no
	// effect without a memory limit. The default is 0.8. The alarm clears at seven eighths of it.
	Memory float64
	// LinkQueue is the number of bytes queued for one node that raises [BusyLink]. The default is 1 MiB. The alarm
	// clears at half of it.
	LinkQueue int
	// Losses is the number of disconnections from one node within 30 seconds that raises [Flapping]. The default is
	// 2.
	Losses int
	// Lost is the number of lost messages and late replies per second that raises [LostMessages] if it lasts for
	// two seconds. The default is 100. The alarm clears at half of it.
	Lost int
	// GC is the fraction of all CPU time spent on garbage collection, and GCPause the length of its pauses, that
	// raises [SlowGC] if it lasts for two seconds. The defaults are 0.25 and 50 ms. The alarm clears at three
	// fifths of them.
	GC      float64
	GCPause time.Duration
	// Goroutines is the factor by which the number of goroutines that are not processes must grow within ten
	// minutes to raise [GoroutineLeak]. The default is 2. Growth by fewer than 10,000 raises no alarm. The alarm
	// clears at three quarters of it.
	Goroutines float64
	// ClockJump is the size of a jump of the wall clock that raises [ClockJump]. The default is 500 ms.
	ClockJump time.Duration
	// TurnWait is the time that a ready process must wait for its turn to raise [LongWait]. The default is 1 s. The
	// longest wait must stay that high for two seconds. The alarm clears at a third of it.
	TurnWait time.Duration
}

func (l Limits) withDefaults() Limits {
	setDefault(&l.Queue, 10_000)
	setDefault(&l.Handler, 3*time.Second)
	setDefault(&l.Crashes, 3)
	setDefault(&l.Hot, 1000)
	setDefault(&l.Latency, 100*time.Millisecond)
	setDefault(&l.Memory, 0.8)
	setDefault(&l.LinkQueue, 1<<20)
	setDefault(&l.Losses, 2)
	setDefault(&l.Delay, 5*time.Second)
	setDefault(&l.Lost, 100)
	setDefault(&l.GC, 0.25)
	setDefault(&l.GCPause, 50*time.Millisecond)
	setDefault(&l.Goroutines, 2)
	setDefault(&l.ClockJump, 500*time.Millisecond)
	setDefault(&l.TurnWait, time.Second)
	return l
}

func setDefault[T int | time.Duration | float64](v *T, def T) {
	if *v == 0 {
		*v = def
	}
}
