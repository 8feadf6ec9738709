// SPDX-License-Identifier: Apache-2.0

package sysmon

import "time"

// Limits are where alarms are set, and cleared. Zero is the default, a negative value means that there is no
// such alarm.
type Limits struct {
	// Queue is how many messages wait for a process when LongQueue is set, 10,000 by default. It is cleared
	// at a tenth.
	Queue int
	// Delay is how long a message waits for a server when LongQueue is set, however few wait: 5 s by default. It is
	// cleared at a fifth.
	Delay time.Duration
	// Handler is how long a process is in one handler, 3 s by default.
	Handler time.Duration
	// Crashes is how often a child crashes within ten seconds, 3 by default.
	Crashes int
	// Hot is how many messages a second a process gets that gets four fifths of those to all of its kind,
	// 1,000 by default.
	Hot int
	// Latency is how long one goroutine in a hundred waits for a processor, 100 ms by default, for two
	// seconds. It is cleared at a third.
	Latency time.Duration
	// Memory is the live heap's part of Go's memory limit, where there is one: 0.8 by default. It is cleared at
	// seven eighths of that.
	Memory float64
	// LinkQueue is how many bytes wait to be written to a node, 1 MiB by default. It is cleared at half of that.
	LinkQueue int
	// Losses is how often the link to a node is lost within half a minute, 2 by default.
	Losses int
	// Lost is how many messages a second are lost or answered too late, 100 by default, for two seconds. It is cleared
	// at half of that.
	Lost int
	// GC is the part of all processors' time that garbage collection takes, 0.25 by default, and GCPause how long it
	// pauses the program, 50 ms by default, each for two seconds. They are cleared at three fifths.
	GC      float64
	GCPause time.Duration
	// Goroutines is by what factor goroutines that are no processes have grown within ten minutes, 2 by default. Fewer
	// than 10,000 more raise no alarm. It is cleared at three quarters.
	Goroutines float64
	// ClockJump is how far the wall clock jumps, 500 ms by default.
	ClockJump time.Duration
	// TurnWait is how long a ready process has waited for its turn when LongWait is set: 1 s by default. The longest
	// wait must stay that high for two seconds. The alarm is cleared at a third.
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
